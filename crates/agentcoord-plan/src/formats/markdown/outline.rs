//! The tree of a plan's tasks and of the sections that contain them, each with the lines that belong to it.
//!
//! A section is a heading, a list item that isn't a task, or a *caption*: a line such as `**Phase 2**` that serves as a
//! heading although Markdown treats it as a paragraph.

use std::collections::BTreeMap;
use std::ops::Range;

use pulldown_cmark::HeadingLevel;

use super::blocks::{Block, BlockKind, Blocks};
use crate::formats::prose::{Label, Line, find_phase, join_lines, parse_label, parse_title_label};
use crate::order::ancestors;

/// A caption can be a whole paragraph, so its title is cut off at this length.
const MAX_CAPTION_CHARS: usize = 120;

/// A task, or a section that contains tasks.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: NodeKind,
    pub(super) title: String,
    /// The label that its title starts with.
    pub(super) label: Option<Label>,
    /// Its position according to the marker of a numbered list.
    pub(super) list_number: Option<Label>,
    /// The byte offset at which it starts.
    pub(super) offset: usize,
    /// Its text, without code and without the text of the nodes inside it.
    pub(super) lines: Vec<Line>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeKind {
    /// The whole text, or a top-level heading.
    Document,
    /// Any other heading, or a line such as `**Phase 2**` that serves as one.
    Heading,
    ListItem,
}

/// The nodes of a plan. The tasks come first, so each has the same index as its item.
#[derive(Debug)]
pub(super) struct Outline {
    pub(super) nodes: Vec<Node>,
    pub(super) parents: Vec<Option<usize>>,
    pub(super) task_count: usize,
    /// The node for the whole text.
    pub(super) root: usize,
}

impl Outline {
    /// `tasks` are the indices of the blocks that are tasks.
    pub(super) fn new(text: &str, parsed: &Blocks, tasks: &[usize]) -> Self {
        let blocks = &parsed.blocks;
        let mut outline = Self {
            nodes: Vec::new(),
            parents: Vec::new(),
            task_count: tasks.len(),
            root: tasks.len(),
        };

        let mut node_of_block = vec![None; blocks.len()];
        for &task in tasks {
            node_of_block[task] = Some(outline.add(Node::from_block(text, &blocks[task])));
        }
        // The root comes right after the tasks, and the sections after that.
        outline.add(Node::new(NodeKind::Document, "", 0));

        for section in tasks.iter().flat_map(|&task| blocks[task].ancestors(blocks)) {
            if node_of_block[section].is_none() {
                node_of_block[section] = Some(outline.add(Node::from_block(text, &blocks[section])));
            }
        }

        outline.assign_lines(text, parsed, &node_of_block);
        outline
    }

    pub(super) fn is_task(&self, node: usize) -> bool {
        node < self.task_count
    }

    pub(super) fn ancestors(&self, node: usize) -> impl Iterator<Item = usize> {
        ancestors(&self.parents, node)
    }

    /// The indices of the tasks and of the sections that contain any, from the top of the text down.
    pub(super) fn in_document_order(&self) -> Vec<usize> {
        let mut has_tasks: Vec<_> = (0..self.nodes.len()).map(|node| self.is_task(node)).collect();
        for section in (0..self.task_count).flat_map(|task| self.ancestors(task)) {
            has_tasks[section] = true;
        }

        let mut order: Vec<_> = (0..self.nodes.len())
            .filter(|&node| has_tasks[node] && node != self.root)
            .collect();
        order.sort_by_cached_key(|&node| (self.nodes[node].offset, self.ancestors(node).count()));
        order
    }

    /// Adds a node without a parent, and returns its index.
    fn add(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.parents.push(None);
        self.nodes.len() - 1
    }

    /// Walks through the text to find each node's parent and lines, and the lines that serve as headings.
    fn assign_lines(&mut self, text: &str, parsed: &Blocks, node_of_block: &[Option<usize>]) {
        let mut blocks = parsed.blocks.iter().zip(node_of_block).peekable();
        let mut code = parsed.code.iter().peekable();
        let headings = parsed.blocks.iter().filter(|block| block.is_heading());
        let headings = Vec::from_iter(headings.map(|heading| heading.range.start));
        // The nodes that enclose the current line, outermost first.
        let mut open: Vec<OpenNode> = Vec::new();
        let mut lines_by_node: BTreeMap<usize, Vec<(usize, &str)>> = BTreeMap::new();

        for (number, range) in (1..).zip(line_ranges(text)) {
            let line = &text[range.clone()];
            let content_start = range.end - line.trim_start().len();

            // Close the nodes that ended before this line, and open those that start on it.
            while open.pop_if(|node| node.end <= content_start).is_some() {}
            let mut starts_block = false;
            while let Some((block, node)) = blocks.next_if(|(block, _)| block.range.start < range.end) {
                starts_block = true;
                self.open_block(&mut open, block, *node);
            }

            // Move past the code blocks that have ended. If the next one has begun, this line is code.
            while code.next_if(|code| code.end <= content_start).is_some() {}
            if code.peek().is_some_and(|code| code.start < range.end) {
                continue;
            }

            if !starts_block
                && let Some(caption) = Node::from_caption(line, range.start)
                && self.has_task_before_next_heading(range.start, &headings)
            {
                self.open_caption(&mut open, caption, text.len());
            }
            lines_by_node
                .entry(self.innermost(&open))
                .or_default()
                .push((number, line));
        }

        for (node, lines) in lines_by_node {
            self.nodes[node].lines = join_lines(lines);
        }
    }

    fn innermost(&self, open: &[OpenNode]) -> usize {
        open.last().map_or(self.root, |node| node.index)
    }

    /// `headings` has the byte offset of each heading, in ascending order.
    fn has_task_before_next_heading(&self, offset: usize, headings: &[usize]) -> bool {
        let tasks = &self.nodes[..self.task_count];
        let task = tasks.get(tasks.partition_point(|task| task.offset < offset));
        let heading = headings.get(headings.partition_point(|&heading| heading < offset));

        task.is_some_and(|task| heading.is_none_or(|&heading| task.offset < heading))
    }

    fn open_node(&mut self, open: &mut Vec<OpenNode>, node: OpenNode) {
        self.parents[node.index] = Some(self.innermost(open));
        open.push(node);
    }

    /// Opens a block's node, if it has one. A heading ends the captions before it either way.
    fn open_block(&mut self, open: &mut Vec<OpenNode>, block: &Block, node: Option<usize>) {
        if block.is_heading() {
            while open.pop_if(|outer| outer.is_caption).is_some() {}
        }

        if let Some(index) = node {
            let end = block.range.end;
            self.open_node(
                open,
                OpenNode {
                    index,
                    end,
                    is_caption: false,
                },
            );
        }
    }

    /// A caption ends the list before it, and any earlier caption of its kind.
    fn open_caption(&mut self, open: &mut Vec<OpenNode>, caption: Node, text_end: usize) {
        let kind = |node: &Node| node.label.as_ref().map(|label| label.kind.clone());
        let first_closed = open.iter().position(|other| {
            let node = &self.nodes[other.index];
            node.kind == NodeKind::ListItem || (other.is_caption && kind(node) == kind(&caption))
        });
        open.truncate(first_closed.unwrap_or(open.len()));

        let end = open.last().map_or(text_end, |node| node.end);
        let index = self.add(caption);
        self.open_node(
            open,
            OpenNode {
                index,
                end,
                is_caption: true,
            },
        );
    }
}

/// A node that encloses the current line.
struct OpenNode {
    index: usize,
    /// The byte offset at which it ends.
    end: usize,
    is_caption: bool,
}

impl Node {
    fn new(kind: NodeKind, title: &str, offset: usize) -> Self {
        Self {
            kind,
            title: title.to_owned(),
            label: parse_title_label(title).map(|(label, _)| label),
            list_number: None,
            offset,
            lines: Vec::new(),
        }
    }

    fn from_block(text: &str, block: &Block) -> Self {
        let kind = match block.kind {
            BlockKind::Heading(HeadingLevel::H1) => NodeKind::Document,
            BlockKind::Heading(_) => NodeKind::Heading,
            BlockKind::BulletItem | BlockKind::NumberedItem => NodeKind::ListItem,
        };
        let marker = parse_label(text[block.range.clone()].trim_start());

        Self {
            list_number: marker
                .filter(|_| block.kind == BlockKind::NumberedItem)
                .map(|(label, _)| label),
            ..Self::new(kind, &block.title, block.range.start)
        }
    }

    /// Recognises a caption: a line such as `**Phase 2**` or `Wave 1: Setup` that's used in place of a heading.
    fn from_caption(line: &str, offset: usize) -> Option<Self> {
        if line.starts_with([' ', '\t', '|', '>', '-']) {
            return None;
        }

        let is_bold = line.starts_with("**") && line.trim_end().trim_end_matches(':').ends_with("**");
        let label = match parse_title_label(line) {
            Some((label, rest)) => {
                // `Phase 2 adds the writer` is a sentence.
                let is_sentence = rest.trim_start().starts_with(char::is_lowercase);
                (label.is_phase() && !is_sentence).then_some(label)
            }
            None if is_bold => find_phase(line),
            None => None,
        }?;

        let title: String = line.chars().filter(|&c| c != '*').take(MAX_CAPTION_CHARS).collect();
        Some(Self {
            label: Some(label),
            ..Self::new(NodeKind::Heading, title.trim(), offset)
        })
    }
}

fn line_ranges(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.split_inclusive('\n').scan(0, |offset, line| {
        let start = *offset;
        *offset += line.len();
        Some(start..*offset)
    })
}

//! Splits Markdown into the blocks that can be tasks: list items, and headings with the text below them.
//!
//! Nothing inside code, a quote or a comment is a block.

use std::iter;
use std::ops::Range;

use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd};

use super::checkbox::{self, Mark};
use super::title::TitleBuilder;
use crate::order::MAX_DEPTH;

/// The structure of a text.
#[derive(Debug)]
pub(super) struct Blocks {
    /// In document order.
    pub(super) blocks: Vec<Block>,
    /// The byte ranges of its code blocks and its front matter, in document order.
    pub(super) code: Vec<Range<usize>>,
    pub(super) line_breaks: Vec<usize>,
}

/// A text's lists are nested more than [`MAX_DEPTH`] deep.
#[derive(Debug)]
pub(crate) struct TooDeep;

/// A list item, or a heading with its section.
#[derive(Debug)]
pub(super) struct Block {
    pub(super) kind: BlockKind,
    pub(super) mark: Option<Mark>,
    /// The line of its mark, or else the line on which it starts, counted from 1.
    pub(super) line: usize,
    /// The index of the item or heading that encloses it.
    pub(super) parent: Option<usize>,
    pub(super) title: String,
    pub(super) is_struck_out: bool,
    /// The byte offset of its description. That's after the title, unless the title had to leave something out.
    pub(super) description_start: usize,
    pub(super) range: Range<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockKind {
    Heading(HeadingLevel),
    BulletItem,
    NumberedItem,
}

impl Block {
    pub(super) fn is_heading(&self) -> bool {
        matches!(self.kind, BlockKind::Heading(_))
    }

    /// The indices of the blocks that enclose this one, from the inside out.
    pub(super) fn ancestors(&self, blocks: &[Block]) -> impl Iterator<Item = usize> {
        iter::successors(self.parent, |&ancestor| blocks[ancestor].parent)
    }
}

pub(super) fn parse_blocks(text: &str) -> Result<Blocks, TooDeep> {
    let options = Options::ENABLE_STRIKETHROUGH | Options::ENABLE_TABLES | Options::ENABLE_YAML_STYLE_METADATA_BLOCKS;
    let mut parser = BlockParser {
        text,
        line_breaks: text.match_indices('\n').map(|(offset, _)| offset).collect(),
        ..BlockParser::default()
    };

    let mut code = Vec::new();
    for (event, range) in Parser::new_ext(text, options).into_offset_iter() {
        if matches!(event, Event::Start(Tag::CodeBlock(_) | Tag::MetadataBlock(_))) {
            code.push(range.clone());
        }

        parser.handle_event(event, range);
        if parser.open_items.len() > MAX_DEPTH {
            return Err(TooDeep);
        }
    }

    // The last sections run to the end of the text.
    parser.close_sections(HeadingLevel::H1, text.len());
    Ok(Blocks {
        blocks: parser.blocks,
        code,
        line_breaks: parser.line_breaks,
    })
}

#[derive(Default)]
struct BlockParser<'a> {
    text: &'a str,
    line_breaks: Vec<usize>,
    blocks: Vec<Block>,
    /// The indices of the headings that enclose the current position.
    open_headings: Vec<usize>,
    /// The indices of the list items that enclose the current position.
    open_items: Vec<usize>,
    /// The kind of item in each list that encloses the current position.
    open_lists: Vec<BlockKind>,
    quote_depth: usize,
    /// The last block's title, while it's being read.
    title: Option<PendingTitle>,
}

#[derive(Default)]
struct PendingTitle {
    builder: TitleBuilder,
    /// The byte offset after the checkbox. It's known once the title's first event has arrived.
    start: Option<usize>,
}

impl BlockParser<'_> {
    fn handle_event(&mut self, event: Event<'_>, range: Range<usize>) {
        match event {
            Event::Start(Tag::BlockQuote(_)) => {
                self.finish_title(range.start);
                self.quote_depth += 1;
            }
            Event::End(TagEnd::BlockQuote(_)) => self.quote_depth -= 1,
            _ if self.quote_depth > 0 => {}

            Event::Start(Tag::List(first_number)) => {
                self.finish_title(range.start);
                self.open_lists.push(match first_number {
                    Some(_) => BlockKind::NumberedItem,
                    None => BlockKind::BulletItem,
                });
            }
            Event::End(TagEnd::List(_)) => {
                self.open_lists.pop();
            }

            Event::Start(Tag::Item) => {
                let kind = self.open_lists.last().copied().unwrap_or(BlockKind::BulletItem);
                self.open_block(kind, range);
            }
            Event::End(TagEnd::Item) => {
                self.finish_title(range.end);
                self.open_items.pop();
            }

            // A heading inside a list item is just part of that item.
            Event::Start(Tag::Heading { level, .. }) if self.open_items.is_empty() => {
                self.close_sections(level, range.start);
                self.open_block(BlockKind::Heading(level), range);
            }

            Event::End(TagEnd::Paragraph | TagEnd::Heading(_)) => self.finish_title(range.end),
            Event::Start(Tag::CodeBlock(_) | Tag::HtmlBlock | Tag::Table(_)) | Event::Rule => {
                self.finish_title(range.start);
            }
            event => self.extend_title(&event, range),
        }
    }

    fn open_block(&mut self, kind: BlockKind, range: Range<usize>) {
        let block = Block {
            kind,
            mark: None,
            line: find_line(&self.line_breaks, range.start),
            parent: self.open_items.last().or(self.open_headings.last()).copied(),
            title: String::new(),
            is_struck_out: false,
            description_start: range.start,
            range,
        };

        if block.is_heading() {
            self.open_headings.push(self.blocks.len());
        } else {
            self.open_items.push(self.blocks.len());
        }

        self.blocks.push(block);
        self.title = Some(PendingTitle::default());
    }

    /// Closes the sections that end when a heading of this level starts at offset `end`.
    fn close_sections(&mut self, level: HeadingLevel, end: usize) {
        while let Some(&innermost) = self.open_headings.last()
            && matches!(self.blocks[innermost].kind, BlockKind::Heading(open_level) if open_level >= level)
        {
            self.blocks[innermost].range.end = end;
            self.open_headings.pop();
        }
    }

    fn extend_title(&mut self, event: &Event<'_>, range: Range<usize>) {
        let (Some(title), Some(block)) = (&mut self.title, self.blocks.last_mut()) else {
            return;
        };

        let start = *title
            .start
            .get_or_insert_with(|| consume_mark(self.text, &self.line_breaks, block, range.start));
        title.builder.add_event(event, range, self.text, start);
    }

    /// Ends the title at offset `end`. Whatever follows belongs to the description.
    fn finish_title(&mut self, end: usize) {
        let (Some(title), Some(block)) = (self.title.take(), self.blocks.last_mut()) else {
            return;
        };

        block.is_struck_out = title.builder.is_struck_out();

        let title = title.builder.finish(title.start.unwrap_or(end)..end);
        block.title = title.text;
        block.description_start = title.description_start;
    }
}

/// Returns the number of the line that has this byte offset, counted from 1.
pub(super) fn find_line(line_breaks: &[usize], offset: usize) -> usize {
    line_breaks.partition_point(|&line_break| line_break < offset) + 1
}

/// Records the mark at `offset` in the block, if there is one, and returns the offset at which the title starts.
fn consume_mark(text: &str, line_breaks: &[usize], block: &mut Block, offset: usize) -> usize {
    // `\[ ]` isn't a checkbox.
    let is_escaped = text[..offset].ends_with('\\');
    if is_escaped || block.is_heading() {
        return offset;
    }

    let Some(marked) = checkbox::parse_mark(&text[offset..block.range.end]) else {
        return offset;
    };
    block.mark = Some(marked.mark);
    block.line = find_line(line_breaks, offset);
    block.range.end - marked.rest.len()
}

/// Returns the titles of the blocks that enclose `block`, outermost first.
pub(super) fn item_context(block: &Block, blocks: &[Block]) -> String {
    let mut titles: Vec<&str> = block
        .ancestors(blocks)
        .map(|ancestor| blocks[ancestor].title.as_str())
        .filter(|title| !title.is_empty())
        .collect();

    titles.reverse();
    titles.join(" > ")
}

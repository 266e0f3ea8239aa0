//! Describes each line of a text, so that a part of a plan can be recognized in another version of it.

use std::ops::Range;

use pulldown_cmark::HeadingLevel;

use super::blocks::{self, Block, BlockKind, find_line, item_context};
use super::checkbox::{self, Mark};

/// What a line says, and where it is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    /// Its text without whitespace, list marker and checkbox.
    pub(crate) words: String,
    /// The headings and list items that it's under.
    pub(crate) context: String,
    /// The title of the heading or list item that starts here.
    pub(crate) title: Option<String>,
    /// The index of the line with the innermost checkbox that it belongs to. That may be its own.
    pub(crate) checkbox: Option<usize>,
    pub(crate) is_heading: bool,
    pub(crate) is_top_heading: bool,
    pub(crate) is_open: bool,
    pub(crate) is_ticked: bool,
}

/// Reads any text whose line endings have been normalized, whether or not it's Markdown.
pub(crate) fn read_lines(text: &str) -> Vec<Line> {
    let text = checkbox::normalize_list_items(text);
    let to_line = |line: &str| Line {
        words: strip_markers(line).split_whitespace().collect(),
        ..Line::default()
    };
    let mut lines: Vec<Line> = text.lines().map(to_line).collect();

    // Lists that are nested too deeply count as plain text.
    let Ok(parsed) = blocks::parse_blocks(&text) else {
        return lines;
    };

    // An inner block comes after the one that encloses it, so it has the last word.
    for block in &parsed.blocks {
        let outer = item_context(block, &parsed.blocks);
        let inner = if outer.is_empty() {
            block.title.clone()
        } else {
            format!("{outer} > {}", block.title)
        };
        for line in &mut lines[find_span(&text, &parsed.line_breaks, block)] {
            line.context.clone_from(&inner);
            if matches!(block.mark, Some(Mark::Open | Mark::Done)) {
                line.checkbox = Some(block.line - 1);
            }
        }

        let first = &mut lines[block.line - 1];
        first.context = outer;
        first.title = Some(block.title.clone());
        first.is_heading = block.is_heading();
        first.is_top_heading = block.kind == BlockKind::Heading(HeadingLevel::H1);
        first.is_open = block.mark == Some(Mark::Open);
        first.is_ticked = block.mark == Some(Mark::Done);
    }
    lines
}

/// Returns the indices of a block's lines, including nested blocks.
pub(super) fn find_span(text: &str, line_breaks: &[usize], block: &Block) -> Range<usize> {
    let end = text[..block.range.end].trim_end().len();
    block.line - 1..find_line(line_breaks, end).max(block.line)
}

fn strip_markers(line: &str) -> &str {
    let line = line.trim_start();
    let after_number = line.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let item = line
        .strip_prefix(['-', '*', '+'])
        .or(after_number.strip_prefix(['.', ')']));

    match item.filter(|item| item.starts_with([' ', '\t'])).map(str::trim_start) {
        Some(item) => checkbox::parse_mark(item).map_or(item, |marked| marked.rest),
        None => line,
    }
}

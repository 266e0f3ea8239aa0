//! Parses TOML, and finds the bytes and lines that its entries take up.

use std::ops::Range;

use toml_edit::{Document, TableLike};

use crate::install::error::ConfigError;

/// The whitespace that TOML allows within a line.
pub(super) const BLANKS: [char; 2] = [' ', '\t'];

const BYTE_ORDER_MARK: char = '\u{feff}';

pub(super) fn parse(text: &str) -> Result<Document<&str>, ConfigError> {
    Document::parse(text).map_err(|error| ConfigError::InvalidToml {
        message: error.message().to_owned(),
        line: error.span().map_or(1, |span| text[..span.start].split('\n').count()),
    })
}

/// Returns the span of `key = value`. For a dotted key, it starts at the last part.
pub(super) fn key_value_span(table: &dyn TableLike, key: &str) -> Option<Range<usize>> {
    let (key, value) = table.get_key_value(key)?;
    Some(key.span()?.start..value.span()?.end)
}

/// Returns the offset of the first line, which comes after the byte order mark if there is one.
pub(super) fn content_start(text: &str) -> usize {
    if text.starts_with(BYTE_ORDER_MARK) {
        BYTE_ORDER_MARK.len_utf8()
    } else {
        0
    }
}

/// Returns the start of the line that contains an offset.
pub(super) fn line_start(text: &str, offset: usize) -> usize {
    text[..offset]
        .rfind('\n')
        .map_or(content_start(text), |newline| newline + 1)
}

/// Widens a span to whole lines, including the last one's line ending.
pub(super) fn whole_lines(text: &str, span: Range<usize>) -> Range<usize> {
    let end = text[span.end..]
        .find('\n')
        .map_or(text.len(), |newline| span.end + newline + 1);
    line_start(text, span.start)..end
}

/// Returns whether a part of the text that holds only our keys and values also has a comment in it.
pub(super) fn has_comment(our_text: &str) -> bool {
    // None of our keys or values contains this character.
    our_text.contains('#')
}

/// Returns the text without some ranges, which mustn't overlap.
pub(super) fn delete_ranges(text: &str, mut ranges: Vec<Range<usize>>) -> String {
    ranges.sort_by_key(|range| range.start);

    let mut text = text.to_owned();
    for range in ranges.into_iter().rev() {
        text.replace_range(range, "");
    }
    text
}

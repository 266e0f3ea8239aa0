//! Changes checkboxes in a plan's original bytes, whatever its encoding and line endings.

use std::ops::Range;

use super::checkbox::{tick_checkbox, untick_checkbox};
use crate::source::text::{decode_text, encode_like, line_ranges};

/// Finds the mark on a line, and says what replaces it.
type ChangeMark = fn(&str) -> Option<(Range<usize>, &'static str)>;

/// Ticks the checkbox on each of these lines, which are in ascending order and start at 1. Returns `None` if one of
/// them has no checkbox.
pub(crate) fn tick_lines(bytes: &[u8], numbers: &[usize]) -> Option<Vec<u8>> {
    change_lines(bytes, numbers, tick_checkbox)
}

/// The opposite of [`tick_lines`].
pub(crate) fn untick_lines(bytes: &[u8], numbers: &[usize]) -> Option<Vec<u8>> {
    change_lines(bytes, numbers, untick_checkbox)
}

fn change_lines(bytes: &[u8], numbers: &[usize], change: ChangeMark) -> Option<Vec<u8>> {
    let text = decode_text(bytes).ok()?;
    let lines = line_ranges(&text);
    let mut changed = String::with_capacity(text.len());
    let mut position = 0;

    for number in numbers {
        let line = lines.get(number - 1)?;
        let (mark, replacement) = change(&text[line.clone()])?;

        changed.push_str(text.get(position..line.start + mark.start)?);
        changed.push_str(replacement);
        position = line.start + mark.end;
    }

    changed.push_str(&text[position..]);
    Some(encode_like(&changed, bytes))
}

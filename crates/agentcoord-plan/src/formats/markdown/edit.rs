//! Changes checkboxes in a plan's original bytes, whatever its encoding and line endings.

use std::ops::Range;

use super::checkbox::{tick_checkbox, untick_checkbox};
use crate::source::text::{decode_utf16, encode_utf16, is_utf16, line_ranges};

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
    if !is_utf16(bytes) {
        return replace_marks(bytes, str::from_utf8(bytes).ok()?, numbers, change, |text| text.into());
    }

    let (byte_order_mark, body) = bytes.split_at(2);
    let encode = |text: &str| encode_utf16(text, byte_order_mark);
    let body = replace_marks(body, &decode_utf16(bytes), numbers, change, encode)?;
    Some([byte_order_mark, &body].concat())
}

/// Everything between the marks is copied from `bytes` rather than encoded again, so even invalid UTF-16 survives.
fn replace_marks(
    bytes: &[u8],
    text: &str,
    numbers: &[usize],
    change: ChangeMark,
    encode: impl Fn(&str) -> Vec<u8>,
) -> Option<Vec<u8>> {
    let lines: Vec<Range<usize>> = line_ranges(text);
    let mut ticked = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    let mut position = 0;

    for number in numbers {
        let line = lines.get(number - 1)?;
        let (mark, replacement) = change(&text[line.clone()])?;
        let mark = line.start + mark.start..line.start + mark.end;

        let (unchanged, from_mark) = rest.split_at_checked(encode(text.get(position..mark.start)?).len())?;
        ticked.extend(unchanged);
        ticked.extend(encode(replacement));

        position = mark.end;
        rest = from_mark.get(encode(&text[mark]).len()..)?;
    }

    ticked.extend(rest);
    Some(ticked)
}

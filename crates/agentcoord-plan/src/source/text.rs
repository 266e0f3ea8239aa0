//! Undoes what editors and word processors do to text: other encodings, line endings and kinds of spaces.

use std::ops::Range;

use anstream::adapter::strip_str;
use encoding_rs::{Encoding, UTF_8, UTF_16BE};

use crate::error::EncodingError;

const LINE_BREAKS: [char; 4] = ['\n', '\r', '\u{2028}', '\u{2029}'];
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Decodes a user's file or stdin, and removes its byte order mark.
pub fn decode_text(bytes: &[u8]) -> Result<String, EncodingError> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);

    // UTF-16 without a byte order mark can be valid UTF-8, but it has NULs.
    if is_malformed || text.contains('\0') {
        return Err(EncodingError);
    }
    Ok(text.into_owned())
}

/// Whether the bytes start with a UTF-16 byte order mark, as some Windows editors write it.
pub(crate) fn is_utf16(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// The opposite of [`decode_text`], with the encoding and the byte order mark of `original`.
pub(crate) fn encode_like(text: &str, original: &[u8]) -> Vec<u8> {
    let (encoding, mark_length) = Encoding::for_bom(original).unwrap_or((UTF_8, 0));
    let mut bytes = original[..mark_length].to_vec();

    // encoding_rs can't write UTF-16.
    if encoding == UTF_8 {
        bytes.extend(text.as_bytes());
    } else if encoding == UTF_16BE {
        bytes.extend(text.encode_utf16().flat_map(u16::to_be_bytes));
    } else {
        bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    }
    bytes
}

/// Finds the lines of a text that hasn't been normalized. They're the same lines that [`normalize_text`] ends up with.
pub(crate) fn line_ranges(text: &str) -> Vec<Range<usize>> {
    let mut lines = Vec::new();
    let mut start = 0;

    for (offset, line_break) in text.match_indices(LINE_BREAKS) {
        let completes_crlf = line_break == "\n" && text[..offset].ends_with('\r');
        if !completes_crlf {
            lines.push(start..offset);
        }
        start = offset + line_break.len();
    }

    lines.push(start..text.len());
    lines
}

/// Whether a character is whitespace or a byte order mark.
pub(crate) fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == BYTE_ORDER_MARK
}

/// Converts line endings to LF and no-break spaces to plain ones, and removes zero-width characters and terminal
/// colours.
pub(crate) fn normalize_text(text: &str) -> String {
    // Each line is stripped by itself, so that an unfinished escape sequence can't swallow the following ones.
    let strip = |line: Range<usize>| strip_str(&text[line]).to_string();
    let lines: Vec<String> = line_ranges(text).into_iter().map(strip).collect();

    lines
        .join("\n")
        .replace(['\u{a0}', '\u{2007}', '\u{202f}'], " ")
        .replace([BYTE_ORDER_MARK, '\u{200b}', '\u{2060}', '\u{ad}'], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_escape_sequence_ends_with_its_line() {
        assert_eq!(normalize_text("\u{1b}[1mß\u{1b}[0m \u{1b}]0;a\r\n\tb\n"), "ß \n\tb\n");
    }
}

//! Undoes what editors and word processors do to text: other encodings, line endings and kinds of spaces.

use std::ops::Range;

const LINE_BREAKS: [char; 4] = ['\n', '\r', '\u{2028}', '\u{2029}'];
const BYTE_ORDER_MARK: char = '\u{feff}';
const UTF16_LE_MARK: &[u8] = &[0xff, 0xfe];
const UTF16_BE_MARK: &[u8] = &[0xfe, 0xff];
/// What the bytes from 0x80 to 0x9f mean in Windows-1252. Every other byte is its own code point.
const WINDOWS_1252_EXTRAS: [char; 32] = [
    '€', '\u{fffd}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{fffd}', 'Ž', '\u{fffd}', '\u{fffd}',
    '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{fffd}', 'ž', 'Ÿ',
];

/// Whether the bytes start with a UTF-16 byte order mark, as some Windows editors write it.
pub(crate) fn is_utf16(bytes: &[u8]) -> bool {
    bytes.starts_with(UTF16_LE_MARK) || bytes.starts_with(UTF16_BE_MARK)
}

/// Decodes a text file, whichever editor has saved it.
#[must_use]
pub fn decode_text(bytes: &[u8]) -> String {
    if is_utf16(bytes) {
        return decode_utf16(bytes);
    }
    decode_leniently(bytes).trim_start_matches(BYTE_ORDER_MARK).to_owned()
}

/// Decodes UTF-16 that starts with a byte order mark.
pub(crate) fn decode_utf16(bytes: &[u8]) -> String {
    let decode_unit = if bytes.starts_with(UTF16_LE_MARK) {
        u16::from_le_bytes
    } else {
        u16::from_be_bytes
    };

    let units = bytes
        .chunks_exact(2)
        .skip(1)
        .map(|pair| decode_unit([pair[0], pair[1]]));
    char::decode_utf16(units)
        .map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect()
}

/// Decodes UTF-8, and takes any invalid bytes for Windows-1252, so that one stray byte doesn't garble the rest.
pub(crate) fn decode_leniently(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|&byte| match byte {
            0x80..=0x9f => WINDOWS_1252_EXTRAS[usize::from(byte - 0x80)],
            _ => char::from(byte),
        }));
    }
    text
}

/// Encodes text as UTF-16, in the order that a byte order mark stands for. The mark itself isn't included.
pub(crate) fn encode_utf16(text: &str, byte_order_mark: &[u8]) -> Vec<u8> {
    let encode_unit = if byte_order_mark == UTF16_LE_MARK {
        u16::to_le_bytes
    } else {
        u16::to_be_bytes
    };
    text.encode_utf16().flat_map(encode_unit).collect()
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
    strip_colours(text)
        .replace("\r\n", "\n")
        .chars()
        .filter_map(|c| match c {
            c if LINE_BREAKS.contains(&c) => Some('\n'),
            '\u{a0}' | '\u{2007}' | '\u{202f}' => Some(' '),
            BYTE_ORDER_MARK | '\u{200b}' | '\u{2060}' | '\u{ad}' => None,
            c => Some(c),
        })
        .collect()
}

fn strip_colours(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut stripped = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let after_parameters = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        stripped.push_str(after_parameters.strip_prefix('m').unwrap_or(part));
    }
    stripped
}

/// Converts the blanks between JSON tokens to plain spaces, since word processors insert kinds that JSON doesn't
/// allow. Strings and line feeds are left alone.
pub(crate) fn normalize_json_whitespace(json: &str) -> String {
    let mut normalized = String::with_capacity(json.len());
    let mut in_string = false;
    let mut is_escaped = false;

    for c in json.chars() {
        if !in_string && c != '\n' && is_blank(c) {
            normalized.push(' ');
            continue;
        }

        if c == '"' && !is_escaped {
            in_string = !in_string;
        }
        is_escaped = c == '\\' && !is_escaped;
        normalized.push(c);
    }
    normalized
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_is_decoded_in_either_byte_order() {
        assert_eq!(decode_utf16(b"\xff\xfea\0\xe4\0"), "a\u{e4}");
        assert_eq!(decode_utf16(b"\xfe\xff\0a\0\xe4"), "a\u{e4}");
    }

    #[test]
    fn blanks_in_json_strings_are_kept() {
        let json = "\u{feff}{\"a\":\u{a0}\"\\\"\u{a0}\"}";
        assert_eq!(normalize_json_whitespace(json), " {\"a\": \"\\\"\u{a0}\"}");
    }
}

//! Pagination for listings.

use crate::error::{Error, Result};
use crate::table::Entry;

/// A cursor encodes the length of a run of zeros as one digit in this base, which limits a run to `MAX_ZERO_RUN`.
const ZERO_RUN_RADIX: u32 = 36;
const MAX_ZERO_RUN: usize = 35;

/// A page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The cursor for the next page, or `None` if this is the last one.
    pub cursor: Option<String>,
}

/// Encodes the position where a listing stopped as a string that needs no shell quoting. `:` separates the parts, and
/// other special bytes are percent-encoded. Padded numbers have many zeros, so runs of them are compressed: `+c` stands
/// for 12 zeros.
pub(crate) fn encode_cursor(entry: &Entry) -> String {
    let mut cursor = String::new();
    let mut rest = &entry.0[..];

    while let Some(&byte) = rest.first() {
        // The short form takes two characters, so it only pays off for three or more zeros.
        let zeros = rest.iter().take(MAX_ZERO_RUN).take_while(|byte| **byte == b'0').count();
        if zeros > 2
            && let Some(length) = char::from_digit(zeros as u32, ZERO_RUN_RADIX)
        {
            cursor.extend(['+', length]);
            rest = &rest[zeros..];
            continue;
        }

        match char::from(byte) {
            '\0' => cursor.push(':'),
            c if is_unescaped(c) => cursor.push(c),
            _ => cursor.push_str(&format!("%{byte:02x}")),
        }
        rest = &rest[1..];
    }
    cursor
}

/// The inverse of [`encode_cursor`].
pub(crate) fn decode_cursor(cursor: &str) -> Result<Entry> {
    let mut bytes = Vec::new();
    let mut chars = cursor.chars();

    while let Some(c) = chars.next() {
        let mut next_digit = |radix| {
            let digit = chars.next().and_then(|c| c.to_digit(radix));
            digit.ok_or_else(|| invalid_cursor(cursor))
        };

        match c {
            ':' => bytes.push(0),
            '+' => bytes.extend(std::iter::repeat_n(b'0', next_digit(ZERO_RUN_RADIX)? as usize)),
            '%' => bytes.push((next_digit(16)? * 16 + next_digit(16)?) as u8),
            c if is_unescaped(c) => bytes.push(c as u8),
            _ => return Err(invalid_cursor(cursor)),
        }
    }
    Ok(Entry(bytes))
}

pub(crate) fn invalid_cursor(cursor: &str) -> Error {
    Error::invalid("cursor", cursor, "a cursor from an earlier page")
}

fn is_unescaped(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{index, pad};

    #[test]
    fn cursor_is_compact_and_round_trips() {
        let entry = index::status("completed", &format!("2{}", pad(412)), "84b05625");
        assert_eq!(encode_cursor(&entry), "status:completed:2+d412:84b05625");

        for entry in [
            entry,
            Entry::of(&["tagged", "a b/\u{e4}+~:%", &"0".repeat(80), "00", ""]),
        ] {
            assert_eq!(decode_cursor(&encode_cursor(&entry)).expect("readable"), entry);
        }

        for bad in ["+", "~c", "%2", "a b", "é"] {
            assert!(decode_cursor(bad).is_err(), "{bad}");
        }
    }
}

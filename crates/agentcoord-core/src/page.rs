//! Pagination for listings.

use crate::error::{Error, Result};
use crate::table::Entry;

/// A cursor encodes the length of a run of zeros as one digit in this base, so a run can be at most `MOST_ZEROS` long.
const ZEROS_BASE: u32 = 36;
const MOST_ZEROS: usize = 35;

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
pub(crate) fn cursor(entry: &Entry) -> String {
    let (mut text, mut rest) = (String::new(), &entry.0[..]);
    while let Some((first, after)) = rest.split_first() {
        let zeros = rest.iter().take(MOST_ZEROS).take_while(|byte| **byte == b'0').count();
        rest = after;
        // The short form takes two characters, so it only pays off for three or more zeros.
        match char::from_digit(zeros as u32, ZEROS_BASE).filter(|_| zeros > 2) {
            Some(number) => {
                text.extend(['+', number]);
                rest = &rest[zeros - 1..];
            }
            None if *first == 0 => text.push(':'),
            None if first.is_ascii_alphanumeric() || b"-_".contains(first) => text.push(char::from(*first)),
            None => text.push_str(&format!("%{first:02x}")),
        }
    }
    text
}

pub(crate) fn entry_of(cursor: &str) -> Result<Entry> {
    let mut bytes = Vec::new();
    let mut rest = cursor.chars();
    while let Some(first) = rest.next() {
        let mut digit = |base| rest.next().and_then(|c| c.to_digit(base));
        let known = match first {
            ':' => Some(vec![0]),
            '+' => digit(ZEROS_BASE).map(|zeros| vec![b'0'; zeros as usize]),
            '%' => digit(16)
                .zip(digit(16))
                .map(|(high, low)| vec![(high * 16 + low) as u8]),
            other => (other.is_ascii_alphanumeric() || "-_".contains(other)).then(|| vec![other as u8]),
        };
        bytes.extend(known.ok_or_else(|| Error::invalid("cursor", cursor, "a cursor from an earlier page"))?);
    }
    Ok(Entry(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{index, pad};

    #[test]
    fn cursor_is_short_and_names_its_place() {
        let place = index::status("completed", &format!("2{}", pad(412)), "84b05625");
        assert_eq!(cursor(&place), "status:completed:2+d412:84b05625");
        for entry in [
            place,
            Entry::of(&["tagged", "a b/\u{e4}+~:%", &"0".repeat(80), "00", ""]),
        ] {
            assert_eq!(entry_of(&cursor(&entry)).expect("readable"), entry);
        }
        for bad in ["+", "~c", "%2", "a b", "é"] {
            assert!(entry_of(bad).is_err(), "{bad}");
        }
    }
}

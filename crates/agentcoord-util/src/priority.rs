//! Task priorities as people and other tools write them.

/// The error returned when text can't be parsed as a priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("use a number (1 to 5), a word (low, normal, high) or P0 to P4")]
pub struct PriorityError;

/// Parses a number from 1 to 5, or a word such as `high`. `P0` to `P4` run the other way, as in most issue trackers.
pub fn parse(text: &str) -> Result<u8, PriorityError> {
    match text.trim().to_lowercase().as_str() {
        "low" | "lowest" | "minor" => Ok(1),
        "normal" | "medium" => Ok(3),
        "high" | "highest" | "urgent" | "critical" => Ok(5),
        other => parse_number(other)
            .filter(|priority| (1..=5).contains(priority))
            .ok_or(PriorityError),
    }
}

fn parse_number(text: &str) -> Option<u8> {
    match text.strip_prefix('p') {
        Some(rank) => 5_u8.checked_sub(rank.parse().ok()?),
        None => text.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_words_are_read() {
        let cases = [
            ("1", 1),
            ("5", 5),
            ("low", 1),
            ("Medium", 3),
            ("high", 5),
            ("P0", 5),
            ("p2", 3),
            ("P4", 1),
        ];
        for (text, priority) in cases {
            assert_eq!(parse(text), Ok(priority), "{text}");
        }

        for text in ["0", "6", "P5", "p", "soon", ""] {
            assert_eq!(parse(text), Err(PriorityError), "{text}");
        }
    }
}

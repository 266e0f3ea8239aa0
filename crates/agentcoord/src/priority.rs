//! Priorities of tasks as people and other tools write them.

/// Parses a priority: 1 to 5, or a word. `P0` to `P4` count the other way round, as in most trackers.
///
/// # Errors
/// A message that names what is allowed.
pub(crate) fn parse(typed: &str) -> Result<u8, String> {
    match typed.trim().to_lowercase().as_str() {
        "low" | "lowest" | "minor" => Ok(1),
        "normal" | "medium" => Ok(3),
        "high" | "highest" | "urgent" | "critical" => Ok(5),
        word => {
            let urgency = word
                .strip_prefix('p')
                .and_then(|n| n.parse().ok())
                .and_then(|n| 5u8.checked_sub(n));
            let level = urgency.or_else(|| word.parse().ok()).filter(|n| (1..=5).contains(n));
            level.ok_or_else(|| "use 1 to 5, or low, normal, high, or P0 to P4".to_owned())
        }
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
        for (typed, priority) in cases {
            assert_eq!(parse(typed), Ok(priority), "{typed}");
        }
        for typed in ["0", "6", "P5", "p", "soon", ""] {
            assert!(parse(typed).is_err(), "{typed}");
        }
    }
}

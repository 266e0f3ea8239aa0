//! Durations as people type them (`30s`, `10 min`, `1h30m`; a bare number is seconds) and as tables show them.

use std::time::Duration;

pub(crate) use agentcoord::core::time::millis;
use jiff::{Span, SpanRelativeTo};

const FORM: &str = "expected a duration such as 30s, 10 min, 1h30m, 2d or 1w, or a number of seconds";

/// Parses a duration, for clap, which names the flag in the error.
///
/// # Errors
/// A message for a negative duration, an unknown unit, or more than ten years.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    let text = text.trim().to_lowercase();
    if text.starts_with('-') {
        return Err("a duration cannot be negative".to_owned());
    }
    let text = match text.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end() {
        "" => text + "s",
        // 1h30 is 1h30m.
        start if start.ends_with('h') && start.len() < text.len() => text + "m",
        _ => text,
    };
    let span: Span = text.parse().map_err(|_| FORM.to_owned())?;
    // Months and years have no fixed length.
    let duration = span
        .to_duration(SpanRelativeTo::days_are_24_hours())
        .map_err(|_| FORM.to_owned())?;
    let duration = Duration::try_from(duration).map_err(|_| "a duration cannot be negative".to_owned())?;
    if millis(duration) > agentcoord::core::limits::DURATION {
        return Err("more than ten years".to_owned());
    }
    Ok(duration)
}
/// Parses a duration that must not be zero.
///
/// # Errors
/// As [`parse`], and for zero.
pub(crate) fn parse_positive(text: &str) -> Result<Duration, String> {
    parse(text).and_then(|d| {
        if d.is_zero() {
            Err("it must be more than zero".to_owned())
        } else {
            Ok(d)
        }
    })
}

/// Formats a duration in its largest unit that fits: `42s`, `5m`, `3h`, `12d`.
pub(crate) fn short(millis: u64) -> String {
    match millis / 1_000 {
        s if s < 60 => format!("{s}s"),
        s if s < 3_600 => format!("{}m", s / 60),
        s if s < 86_400 => format!("{}h", s / 3_600),
        s => format!("{}d", s / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_people_write_them() {
        const MINUTE: u64 = 60_000;
        let cases = [
            ("30s", 30_000),
            ("5m", 5 * MINUTE),
            ("5M", 5 * MINUTE),
            ("2h", 120 * MINUTE),
            ("7", 7_000),
            ("250ms", 250),
            ("0", 0),
            ("1h30m", 90 * MINUTE),
            ("1h30", 90 * MINUTE),
            ("1h 30", 90 * MINUTE),
            ("1.5h", 90 * MINUTE),
            ("1 hour, 30 minutes", 90 * MINUTE),
            (" 10 min ", 10 * MINUTE),
            ("10 Minutes", 10 * MINUTE),
            ("2 days", 2 * 1_440 * MINUTE),
            ("1d12h", 2_160 * MINUTE),
            ("1w", 7 * 1_440 * MINUTE),
            ("PT5M", 5 * MINUTE),
        ];
        for (text, ms) in cases {
            assert_eq!(parse(text).map(millis), Ok(ms), "{text}");
        }
    }

    #[test]
    fn text_that_is_no_duration_is_refused() {
        for text in [
            "",
            " ",
            "-5",
            "-5s",
            "5 apples",
            "s",
            "h",
            "1.5",
            "2 months",
            "1y",
            "1m ago",
            "99999999999999999999",
            "5000d",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(parse_positive("0").is_err());
    }
}

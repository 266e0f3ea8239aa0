//! Durations as people type them (`30s`, `10 min`, `1h30m`, or a number of seconds) and as we show them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord_core::limits;
pub use agentcoord_core::time::millis;
use jiff::{Span, SpanRelativeTo};

/// Why some text isn't an acceptable duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// It can't be parsed, or uses months or years, which have no fixed length.
    #[error("expected a duration such as 30s, 10 min, 1h30m, 2d or 1w, or a number of seconds")]
    Malformed,
    /// It's less than zero.
    #[error("a duration cannot be negative")]
    Negative,
    /// It's zero, where that makes no sense.
    #[error("it must be greater than zero")]
    Zero,
    /// It's longer than the maximum that applies to all durations.
    #[error("it must be at most ten years")]
    TooLong,
}

/// Parses a duration.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let text = text.trim().to_lowercase();
    if text.starts_with('-') {
        return Err(DurationError::Negative);
    }

    let span: Span = add_implied_unit(text).parse().map_err(|_| DurationError::Malformed)?;
    let signed = span
        .to_duration(SpanRelativeTo::days_are_24_hours())
        .map_err(|_| DurationError::Malformed)?;
    let duration = Duration::try_from(signed).map_err(|_| DurationError::Negative)?;

    if millis(duration) > limits::DURATION {
        return Err(DurationError::TooLong);
    }
    Ok(duration)
}

/// Turns `30` into `30s`, and `1h30` into `1h30m`.
fn add_implied_unit(text: String) -> String {
    match text.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end() {
        "" => text + "s",
        start if start.ends_with('h') && start.len() < text.len() => text + "m",
        _ => text,
    }
}

/// Parses a duration that must be longer than zero.
pub fn parse_positive(text: &str) -> Result<Duration, DurationError> {
    let duration = parse(text)?;
    if duration.is_zero() {
        return Err(DurationError::Zero);
    }
    Ok(duration)
}

/// Formats milliseconds in the largest unit that fits: `42s`, `5m`, `3h` or `12d`.
#[must_use]
pub fn format_short(millis: u64) -> String {
    match millis / 1_000 {
        seconds if seconds < 60 => format!("{seconds}s"),
        seconds if seconds < 3_600 => format!("{}m", seconds / 60),
        seconds if seconds < 86_400 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// Formats a past time, given in milliseconds since the Unix epoch, as `4m ago` or `just now`.
#[must_use]
pub fn format_ago(unix_millis: u64) -> String {
    match now_millis().saturating_sub(unix_millis) {
        elapsed if elapsed < 10_000 => "just now".to_owned(),
        elapsed => format!("{} ago", format_short(elapsed)),
    }
}

/// Formats a future time, given in milliseconds since the Unix epoch, as `in 42m` or `now`. It rounds up, so that an
/// hour from now is `in 1h`.
#[must_use]
pub fn format_ahead(unix_millis: u64) -> String {
    match unix_millis.saturating_sub(now_millis()) {
        0 => "now".to_owned(),
        left if left <= 60_000 => format!("in {}", format_short(left.next_multiple_of(1_000))),
        left => format!("in {}", format_short(left.next_multiple_of(60_000))),
    }
}

/// The current time, in milliseconds since the Unix epoch.
#[must_use]
pub fn now_millis() -> u64 {
    millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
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
    fn invalid_durations_are_refused() {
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

//! Exact points in time, which mean the same whenever and wherever they're read.

use jiff::Timestamp;

/// Why some text isn't an acceptable timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimestampError {
    /// It can't be parsed, or has no UTC offset.
    #[error("expected a time such as 2026-01-31T12:00:00Z")]
    Malformed,
    /// It's before the Unix epoch.
    #[error("expected a time in 1970 or later")]
    BeforeEpoch,
}

/// Parses an RFC 3339 timestamp into milliseconds since the Unix epoch.
pub fn parse(text: &str) -> Result<u64, TimestampError> {
    let timestamp = text.trim().parse().map_err(|_| TimestampError::Malformed)?;
    to_unix_millis(timestamp)
}

/// Converts a timestamp to milliseconds since the Unix epoch.
pub fn to_unix_millis(timestamp: Timestamp) -> Result<u64, TimestampError> {
    u64::try_from(timestamp.as_millisecond()).map_err(|_| TimestampError::BeforeEpoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_times_are_accepted() {
        assert_eq!(parse(" 2026-01-02T04:04:05.006+01:00 "), Ok(1_767_323_045_006));
        assert_eq!(parse("1960-01-01T00:00:00Z"), Err(TimestampError::BeforeEpoch));

        // These would mean something else at a later time, or in another time zone.
        assert_eq!(parse("1h"), Err(TimestampError::Malformed));
        assert_eq!(parse("2026-01-31 12:00"), Err(TimestampError::Malformed));
    }
}

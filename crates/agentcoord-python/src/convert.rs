//! Times, durations and counts, as Python represents them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord::core::time::WallMs;
use agentcoord::{Error, Result};

/// Returns how long to wait; infinity is without limit.
pub(crate) fn patience(wait: f64) -> Result<Duration> {
    time_limit("wait", wait)
}

/// Converts a number of seconds that may be infinite.
pub(crate) fn time_limit(field: &'static str, value: f64) -> Result<Duration> {
    if value == f64::INFINITY {
        Ok(Duration::MAX)
    } else {
        seconds(field, value)
    }
}

pub(crate) fn seconds(field: &'static str, value: f64) -> Result<Duration> {
    Duration::try_from_secs_f64(value)
        .map_err(|_| Error::invalid(field, value.to_string(), "a number of seconds, not negative"))
}

/// Checks a whole number here, so that one out of range is `InvalidInput` instead of an `OverflowError`.
pub(crate) fn in_range<T>(field: &'static str, value: i64, range: RangeInclusive<T>) -> Result<T>
where
    T: TryFrom<i64> + PartialOrd + Display,
{
    T::try_from(value)
        .ok()
        .filter(|value| range.contains(value))
        .ok_or_else(|| {
            let allowed = format!("a whole number from {} to {}", range.start(), range.end());
            Error::invalid(field, value.to_string(), allowed)
        })
}

/// Converts a count or a position, which has no upper bound.
pub(crate) fn not_negative<T: TryFrom<i64>>(field: &'static str, value: i64) -> Result<T> {
    T::try_from(value).map_err(|_| Error::invalid(field, value.to_string(), "a whole number, not negative"))
}

/// Returns a wall time in the form that becomes a `datetime`.
pub(crate) fn moment(at: WallMs) -> SystemTime {
    // The start of the last day that a `datetime` can represent. A task can be scheduled for later than that.
    const LATEST: WallMs = 253_402_214_400_000;

    UNIX_EPOCH + Duration::from_millis(at.min(LATEST))
}

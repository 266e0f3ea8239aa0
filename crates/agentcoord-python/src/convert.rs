//! Times, durations and counts, as Python represents them.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use agentcoord::core::time::WallMs;
use agentcoord::flow::TaskScope;
use agentcoord::{Error, Result};

/// Converts a `wait` argument, where infinity means no limit.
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
        .map_err(|_| Error::invalid(field, value.to_string(), "a non-negative number of seconds"))
}

/// Range-checks an integer here, so that a bad value raises `InvalidInput` instead of `OverflowError`.
pub(crate) fn in_range<T>(field: &'static str, value: i64, range: RangeInclusive<T>) -> Result<T>
where
    T: TryFrom<i64> + PartialOrd + Display,
{
    T::try_from(value)
        .ok()
        .filter(|value| range.contains(value))
        .ok_or_else(|| {
            let allowed = format!("an integer from {} to {}", range.start(), range.end());
            Error::invalid(field, value.to_string(), allowed)
        })
}

/// Converts a task's priority, which can be a number or a word, as in the CLI.
pub(crate) fn priority(text: &str) -> Result<u8> {
    agentcoord_util::priority::parse(text)
        .map_err(|_| Error::invalid("priority", text, "a number from 1 to 5, or low, normal or high"))
}

/// Converts the arguments that select the tasks to pause or resume.
pub(crate) fn scope(tag: Option<String>, group: Option<String>) -> Result<TaskScope> {
    match (tag, group) {
        (None, None) => Ok(TaskScope::All),
        (Some(tag), None) => Ok(TaskScope::Tag(tag)),
        (None, Some(group)) => Ok(TaskScope::Group(group)),
        (Some(_), Some(group)) => Err(Error::invalid("group", group, "either `tag` or `group`, not both")),
    }
}

/// Converts a count or a position, which has no upper bound.
pub(crate) fn not_negative<T: TryFrom<i64>>(field: &'static str, value: i64) -> Result<T> {
    T::try_from(value).map_err(|_| Error::invalid(field, value.to_string(), "a non-negative integer"))
}

/// Converts a wall-clock time to the type that Python receives as a `datetime`.
pub(crate) fn moment(at: WallMs) -> SystemTime {
    // The start of the last day that a `datetime` can represent. A task can be scheduled for later than that.
    const LATEST: WallMs = 253_402_214_400_000;

    UNIX_EPOCH + Duration::from_millis(at.min(LATEST))
}

//! Numbers of seconds, as Python gives them.

use std::time::Duration;

use agentcoord::{Error, Result};

/// Returns how long to wait; infinity is without limit.
pub(crate) fn patience(wait: f64) -> Result<Duration> {
    if wait == f64::INFINITY {
        Ok(Duration::MAX)
    } else {
        seconds("wait", wait)
    }
}

pub(crate) fn seconds(field: &'static str, value: f64) -> Result<Duration> {
    Duration::try_from_secs_f64(value)
        .map_err(|_| Error::invalid(field, value.to_string(), "a number of seconds, not negative"))
}

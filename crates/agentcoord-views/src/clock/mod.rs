//! Formats times: relative for people, RFC 3339 in UTC for scripts. [`moment`] parses the times that people type.

pub mod moment;

use agentcoord_util::duration;
use agentcoord_util::environment::Environment;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::{Serialize, Serializer};

/// A wall-clock time, in milliseconds since the Unix epoch. It's serialized as RFC 3339 in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp(pub u64);

impl Stamp {
    /// Says how long it has been since then, unless that's less than a minute.
    pub(crate) fn so_far(self) -> Option<String> {
        let millis = Self::now().0.saturating_sub(self.0.saturating_add(age_discount()));
        (millis >= 60_000).then(|| duration::format_short(millis))
    }

    pub fn now() -> Self {
        Self(duration::now_millis())
    }

    fn timestamp(self) -> Timestamp {
        let at = i64::try_from(self.0)
            .ok()
            .and_then(|millis| Timestamp::from_millisecond(millis).ok());
        at.unwrap_or_default()
    }

    /// Formats the time as RFC 3339 in UTC, with milliseconds.
    pub fn rfc3339(self) -> String {
        format!("{:.3}", self.timestamp())
    }

    /// Formats the time in the local time zone, to the minute.
    pub fn local(self) -> String {
        self.timestamp()
            .to_zoned_datetime(TimeZone::system())
            .strftime("%Y-%m-%d %H:%M")
            .to_string()
    }

    /// Formats a future time as `in 42m`, or `now`. Rounds up, so that an hour from now is `in 1h`.
    pub fn ahead(self) -> String {
        duration::format_ahead(self.0)
    }
}

impl Serialize for Stamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.rfc3339())
    }
}

/// Formats a past time as `4m ago`, or `just now`.
pub fn ago(at: Stamp) -> String {
    duration::format_ago(at.0.saturating_add(age_discount()))
}

/// Returns how many milliseconds to take off every age. Only tests set this, and only a debug build reads it. Ages affect
/// a table's layout, which would otherwise depend on how long the test has taken.
fn age_discount() -> u64 {
    if !cfg!(debug_assertions) {
        return 0;
    }
    let millis = Environment::process().variable("AGENTCOORD_TEST_AGE_DISCOUNT");
    millis.map_or(0, |millis| millis.parse().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_is_rfc3339_in_utc() {
        assert_eq!(Stamp(1_767_323_045_006).rfc3339(), "2026-01-02T03:04:05.006Z");
        assert_eq!(Stamp(0).rfc3339(), "1970-01-01T00:00:00.000Z");
    }
}

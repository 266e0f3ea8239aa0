//! The stretch of time that a chart shows, and its time axis.

use agentcoord::core::time::WallMs;
use agentcoord_history::Span;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use crate::range::{HOUR, MINUTE, SECOND};

const MAX_TICKS: u64 = 8;
/// The distances between ticks that read as round numbers on a clock.
const TICK_STEPS: [u64; 13] = [
    5 * SECOND,
    10 * SECOND,
    15 * SECOND,
    30 * SECOND,
    MINUTE,
    2 * MINUTE,
    5 * MINUTE,
    10 * MINUTE,
    15 * MINUTE,
    30 * MINUTE,
    HOUR,
    2 * HOUR,
    3 * HOUR,
];

pub(crate) struct Window {
    pub(crate) since: WallMs,
    pub(crate) until: WallMs,
    pub(crate) zone: TimeZone,
}

/// A labeled point on the time axis.
pub(crate) struct Tick {
    pub(crate) at: WallMs,
    pub(crate) label: String,
    /// Every other tick is minor, and loses its label on a narrow screen.
    pub(crate) is_minor: bool,
}

impl Window {
    pub(super) fn length(&self) -> u64 {
        (self.until - self.since).max(1)
    }

    pub(super) fn shows(&self, span: &Span) -> bool {
        span.end >= self.since
    }

    /// Returns how far across the window a time is, from 0 to 100.
    pub(crate) fn percent(&self, at: WallMs) -> f64 {
        let offset = at.clamp(self.since, self.until) - self.since;
        offset as f64 * 100.0 / self.length() as f64
    }

    /// Returns the ticks, which fall on round local times.
    pub(crate) fn ticks(&self) -> Vec<Tick> {
        let step = TICK_STEPS
            .into_iter()
            .find(|step| self.length() <= step * MAX_TICKS)
            .unwrap_or(6 * HOUR);
        let pattern = if step < MINUTE { "%H:%M:%S" } else { "%H:%M" };

        // Ticks are at multiples of `step` in local time, which matters in a zone such as UTC+5:45. So shift the window into
        // local time, number the multiples that fall inside it, and shift each one back.
        let offset = i64::from(self.to_local(self.until).offset().seconds()) * 1_000;
        let first = self.since.saturating_add_signed(offset).div_ceil(step);
        let last = self.until.saturating_add_signed(offset) / step;

        let to_tick = |number: u64| {
            let at = (number * step).saturating_add_signed(-offset);
            Tick {
                at,
                label: self.format(at, pattern),
                is_minor: number % 2 == 1,
            }
        };
        (first..=last).map(to_tick).collect()
    }

    /// Formats the local time of day, to the second.
    pub(crate) fn time_of_day(&self, at: WallMs) -> String {
        self.format(at, "%H:%M:%S")
    }

    /// Describes the window with its time zone, which needn't be the browser's.
    pub(crate) fn describe(&self) -> String {
        format!("since {}", self.format(self.since, "%a %H:%M %Z"))
    }

    fn format(&self, at: WallMs, pattern: &str) -> String {
        self.to_local(at).strftime(pattern).to_string()
    }

    fn to_local(&self, at: WallMs) -> ZonedDateTime {
        // Only a clock that's thousands of years off is out of range.
        let timestamp = Timestamp::from_millisecond(at.cast_signed()).unwrap_or_default();
        timestamp.to_zoned_datetime(self.zone.clone())
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::Offset;

    use super::*;

    #[test]
    fn ticks_fall_on_round_local_times() {
        let labels = |length| {
            let window = Window {
                since: 24 * HOUR + SECOND,
                until: 24 * HOUR + SECOND + length,
                zone: TimeZone::fixed(Offset::from_seconds(5 * 3_600 + 45 * 60).expect("it's Nepal's")),
            };
            let labels: Vec<String> = window.ticks().into_iter().map(|tick| tick.label).collect();
            labels.join(" ")
        };

        assert_eq!(
            labels(90 * SECOND),
            "05:45:15 05:45:30 05:45:45 05:46:00 05:46:15 05:46:30"
        );
        assert_eq!(labels(5 * MINUTE), "05:46 05:47 05:48 05:49 05:50");
        assert_eq!(labels(24 * HOUR), "06:00 09:00 12:00 15:00 18:00 21:00 00:00 03:00");
    }
}

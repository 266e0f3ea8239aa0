//! Delays between a task's attempts.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::content_digest::DigestField;
use crate::error::Result;
use crate::time::millis;
use crate::{check, limits};

/// The upper bound of [`FailTask::chance`](super::FailTask::chance).
pub(super) const MAX_CHANCE: u32 = 1_000;

/// How long a task waits before it's retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// The delay after the first failure, in milliseconds. It doubles with each further failure. 0 disables the delay.
    pub first: u64,
    /// The maximum delay, in milliseconds.
    pub most: u64,
    /// How much the delay randomly varies in either direction, as a percentage.
    pub jitter: u32,
}

impl Default for Backoff {
    fn default() -> Self {
        Self {
            first: limits::BACKOFF_FIRST,
            most: limits::BACKOFF_MOST,
            jitter: limits::BACKOFF_JITTER,
        }
    }
}

impl From<Duration> for Backoff {
    fn from(first: Duration) -> Self {
        Self::from_pause(millis(first))
    }
}

impl DigestField for Backoff {
    fn write_to(&self, out: &mut String) {
        let Self { first, most, jitter } = self;
        out.push_str(&format!("Backoff {{ first: {first}, most: {most}, jitter: {jitter} }}"));
    }
}

impl Backoff {
    /// Creates a backoff with the given initial delay in milliseconds, and defaults for everything else.
    #[must_use]
    #[doc(hidden)]
    pub fn from_pause(first: u64) -> Self {
        Self {
            first,
            most: limits::BACKOFF_MOST.max(first),
            ..Self::default()
        }
    }

    pub(super) fn validate(&self) -> Result<()> {
        check::range("backoff.first", self.first, 0, limits::DURATION)?;
        check::range("backoff.most", self.most, self.first, limits::DURATION)?;
        check::range("backoff.jitter", self.jitter.into(), 0, 100)
    }

    /// Returns the delay after a failed attempt, in milliseconds. `chance`, from 0 to 1,000, picks a point in the
    /// jitter range.
    #[must_use]
    #[doc(hidden)]
    pub fn pause(&self, attempt: u32, chance: u32) -> u64 {
        // Shifting by 64 would overflow, and after 40 doublings any delay exceeds the maximum anyway.
        let doubled = self.first.saturating_mul(1 << attempt.saturating_sub(1).min(40));
        let pause = doubled.min(self.most);
        let spread = pause * u64::from(self.jitter) / 100;
        pause - spread + 2 * spread * u64::from(chance) / u64::from(MAX_CHANCE)
    }

    /// Returns the longest possible delay after a failed attempt, in milliseconds.
    #[must_use]
    #[doc(hidden)]
    pub fn longest_pause(&self, attempt: u32) -> u64 {
        self.pause(attempt, MAX_CHANCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_maximum() {
        let backoff = Backoff {
            first: 1_000,
            most: 10_000,
            jitter: 0,
        };
        let pauses: Vec<u64> = (1..=6).map(|attempt| backoff.pause(attempt, 500)).collect();
        assert_eq!(pauses, [1_000, 2_000, 4_000, 8_000, 10_000, 10_000]);
        assert_eq!(backoff.pause(1_000, 0), 10_000);
        assert_eq!(Backoff { first: 0, ..backoff }.pause(9, 1_000), 0);
    }

    #[test]
    fn delay_varies_within_the_jitter_range() {
        let backoff = Backoff {
            first: 1_000,
            most: 10_000,
            jitter: 20,
        };
        assert_eq!(
            [0, 500, 1_000].map(|chance| backoff.pause(1, chance)),
            [800, 1_000, 1_200]
        );
    }
}

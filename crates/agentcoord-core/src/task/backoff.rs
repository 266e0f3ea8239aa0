//! The pauses between the attempts of a task.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::time::millis;
use crate::{check, limits};

/// The range of [`FailTask::chance`](super::FailTask::chance).
pub(super) const CHANCES: u32 = 1_000;

/// The pauses of a task after failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backoff {
    /// The pause after the first failure, in milliseconds. Each further failure doubles it. 0: no pause.
    pub first: u64,
    /// The longest pause, in milliseconds.
    pub most: u64,
    /// The random part of a pause, up or down, in per cent.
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

impl Backoff {
    /// Makes a backoff with this first pause, in milliseconds, and defaults for the rest.
    #[must_use]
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

    /// Computes the pause after a failed attempt, in milliseconds. `chance` places it in its random range, 0 to 1,000.
    #[must_use]
    pub fn pause(&self, attempt: u32, chance: u32) -> u64 {
        // A shift by 64 would overflow. After 40 doublings every pause is longer than the longest that is allowed.
        let doubled = self.first.saturating_mul(1 << attempt.saturating_sub(1).min(40));
        let pause = doubled.min(self.most);
        let spread = pause * u64::from(self.jitter) / 100;
        pause - spread + 2 * spread * u64::from(chance) / u64::from(CHANCES)
    }

    /// Computes the longest pause that may follow a failed attempt, in milliseconds.
    #[must_use]
    pub fn longest_pause(&self, attempt: u32) -> u64 {
        self.pause(attempt, CHANCES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest() {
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
    fn chance_moves_a_pause_within_its_jitter() {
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

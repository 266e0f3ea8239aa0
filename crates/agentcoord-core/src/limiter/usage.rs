//! What a limiter's record says about it, for people.

use super::{LimiterRecord, MICROS_PER_MS};
use crate::time::{LeaseClock, WallMs};

/// A limiter that's in use. Its rates aren't known, because only its callers have those.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimiterUsage {
    /// Its name.
    pub name: String,
    /// When its pause ends.
    pub paused_until: Option<WallMs>,
    /// When the oldest caller that's still waiting began to wait.
    pub waiting_since: Option<WallMs>,
    /// How long its quota of requests needs to earn back what has been spent, in milliseconds.
    pub requests_refill_in: u64,
    /// The same for tokens.
    pub tokens_refill_in: u64,
}

impl LimiterUsage {
    pub(crate) fn new(name: &str, record: &LimiterRecord, clock: &LeaseClock) -> Self {
        let waited = clock.now.saturating_sub(record.oldest_since);
        Self {
            name: name.to_owned(),
            paused_until: (record.paused_until > clock.now).then(|| clock.wall_at(record.paused_until)),
            waiting_since: (record.oldest_until > clock.now && !record.oldest_line.is_empty())
                .then(|| clock.wall.saturating_sub(waited)),
            requests_refill_in: (record.requests / MICROS_PER_MS).saturating_sub(clock.now),
            tokens_refill_in: (record.tokens / MICROS_PER_MS).saturating_sub(clock.now),
        }
    }
}

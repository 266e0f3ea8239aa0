//! Decides how long to pause something that keeps failing, such as a kind of agent, and when to give up.

use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// How long it may fail without a success in between.
const PATIENCE: Duration = Duration::from_secs(3_600);
/// If it has never worked, it probably isn't set up, and the person may still be watching.
const FIRST_PATIENCE: Duration = Duration::from_secs(60);

/// How it has been doing.
#[derive(Debug, Default)]
pub(crate) struct Health {
    has_worked: bool,
    failing_since: Option<Instant>,
    pause: Duration,
}

impl Health {
    pub(crate) fn record_success(&mut self) {
        *self = Self {
            has_worked: true,
            ..Self::default()
        };
    }

    pub(crate) fn has_worked(&self) -> bool {
        self.has_worked
    }

    /// Returns how long to pause it.
    pub(crate) fn record_error(&mut self, now: Instant, max_pause: Duration) -> Duration {
        self.failing_since.get_or_insert(now);
        self.pause = (self.pause * 2).max(FIRST_PAUSE).min(max_pause);
        self.pause
    }

    /// Returns whether it has been failing for so long that another error should be its last.
    pub(crate) fn is_hopeless(&self, now: Instant) -> bool {
        let patience = if self.has_worked { PATIENCE } else { FIRST_PATIENCE };
        self.failing_since.is_some_and(|since| now - since >= patience)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_until_the_agent_is_given_up() {
        let list_pauses = |health: &mut Health| {
            let mut now = Instant::now();
            let mut pauses = Vec::new();
            while !health.is_hopeless(now) {
                let pause = health.record_error(now, Duration::from_secs(900));
                pauses.push(pause.as_secs());
                now += pause;
            }
            pauses
        };

        let mut health = Health::default();
        assert_eq!(list_pauses(&mut health), [1, 2, 4, 8, 16, 32]);
        health.record_success();
        assert_eq!(
            list_pauses(&mut health),
            [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900, 900]
        );
    }
}

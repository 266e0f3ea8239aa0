//! Counts a step's own tries, and decides where it waits for the next one.
//!
//! They're all part of one call, so the handler and the call log only see how the last one went.

use std::time::Duration;

use super::open_calls::Method;
use super::{Replay, WorkflowError};
use crate::failure::Failure;

const FIRST_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);
/// A longer delay is worth a replay, to free the slot.
const MAX_DELAY_IN_SLOT: Duration = Duration::from_secs(5);

/// Returns how long to wait after a step has failed this many times.
#[must_use]
pub fn delay_after(failures: u32) -> Duration {
    let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
    FIRST_DELAY.saturating_mul(factor).min(MAX_DELAY)
}

impl Replay {
    /// Counts a failed try, and returns how long to wait for the next one, if there is one. If that's long, and no
    /// lock or other call needs the handler to keep running, this snoozes the task instead.
    pub(crate) fn plan_retry(
        &mut self,
        name: &str,
        retries: u32,
        min_delay: Duration,
        holds_lock: bool,
    ) -> Result<Option<Duration>, WorkflowError> {
        let failures = self.history.log.tries.get(name).copied().unwrap_or(0) + 1;
        if failures > retries || self.is_over() {
            return Ok(None);
        }
        self.history.log.tries.insert(name.to_owned(), failures);

        let delay = delay_after(failures).max(min_delay);
        let mut others = self.open.calls.iter().filter(|(other, _)| *other != name);
        let is_alone = others.all(|(_, other)| other.method == Method::Section);
        if delay <= MAX_DELAY_IN_SLOT || holds_lock || !is_alone || !self.context.is_in_worker {
            return Ok(Some(delay));
        }

        self.record_unsaved(name);
        self.history.edit_log();
        let reason = format!(
            "step `{name}` has failed, and will get try {} of {}",
            failures + 1,
            retries + 1
        );
        Err(self.halt_with(Failure::snooze(delay, reason)))
    }

    /// Gives a step fresh tries for the next time that it runs.
    pub(super) fn reset_tries(&mut self, name: &str) {
        if self.history.log.tries.remove(name).is_some() {
            self.history.edit_log();
        }
    }
}

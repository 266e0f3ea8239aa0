//! Upgrades the call logs of earlier releases, which stored no order.

use agentcoord_core::workflow::StepKind;

use super::History;
use crate::replay::log::Outcome;
use crate::replay::order::UNNUMBERED;

impl History {
    /// Numbers the concurrent failures of such a log, and lists their tries, each with the number of steps before it.
    /// Returns `None` if the history is in today's format.
    pub(super) fn upgrade_order(&mut self, has_log: bool) -> Option<Vec<(usize, Outcome)>> {
        let has_unnumbered_step = self
            .earlier
            .values()
            .any(|step| step.kind == StepKind::Step { order: UNNUMBERED });
        if self.log.order.is_some() || !(has_log || has_unnumbered_step) {
            return None;
        }

        let mut number = self.last_failure_number();
        let mut failures = Vec::new();
        for tried in self.failures_mut() {
            if tried.is_concurrent && tried.enclosing.is_none() && !tried.is_cancellation() {
                number += 1;
                tried.number = Some(number);
                let tries = std::iter::repeat_n(Outcome::Failure(tried.step.clone(), number), tried.count);
                failures.extend(tries.map(|outcome| (tried.saved_before, outcome)));
            }
        }
        Some(failures)
    }
}

//! Rebuilds the [`Order`] of a task's outcomes from its call log and its saved steps.

use std::collections::HashSet;

use agentcoord_core::workflow::{SavedStep, StepKind};

use super::History;
use crate::replay::log::Outcome;
use crate::replay::order::{NOT_CONCURRENT, ORDERED_BY_LOG, Order, UNNUMBERED};

/// Returns the number of a function's result. A wait has none.
fn result_order(step: &SavedStep) -> Option<u32> {
    match step.kind {
        StepKind::Step { order } => Some(order),
        _ => None,
    }
}

impl History {
    /// Call this once, when the steps and the log have been read.
    pub(super) fn load_order(&mut self, has_log: bool) {
        let upgraded = self.upgrade_order(has_log);
        let is_older = upgraded.is_some();
        let implied = self.list_implied(upgraded.unwrap_or_default(), is_older);

        let stored = self.log.order.take().unwrap_or_default();
        let last_result = self.earlier.values().filter_map(|step| result_order(step)).max();
        self.order = Order::new(
            stored,
            implied,
            last_result.unwrap_or_default(),
            self.last_failure_number(),
        );
        self.prune_order();
    }

    pub(super) fn last_failure_number(&self) -> u32 {
        self.failures().filter_map(|(_, tried)| tried.number).max().unwrap_or(0)
    }

    /// Sorts the outcomes that the log needn't list. Each of `failures` comes with the number of steps before it.
    fn list_implied(&self, failures: Vec<(usize, Outcome)>, includes_waits: bool) -> Vec<Outcome> {
        let mut failures = failures.into_iter().peekable();
        let mut implied = Vec::new();
        // Whatever has no number of its own stays behind the results that were saved before it.
        let mut highest = UNNUMBERED;

        for (place, name) in self.saved.iter().enumerate() {
            while let Some((_, failure)) = failures.next_if(|(saved_before, _)| *saved_before <= place) {
                implied.push((highest, failure));
            }
            let number = match result_order(&self.earlier[name]) {
                _ if self.log.ordered_by_log.contains(name) || !self.is_replayed(name) => continue,
                Some(NOT_CONCURRENT | ORDERED_BY_LOG) => continue,
                None | Some(UNNUMBERED) if self.log.unreached.contains(name) => continue,
                None if !includes_waits => continue,
                None | Some(UNNUMBERED) => highest,
                Some(number) => number,
            };
            highest = highest.max(number);
            implied.push((number, Outcome::Result(name.clone())));
        }

        implied.extend(failures.map(|(_, failure)| (highest, failure)));
        implied.sort_by_key(|(number, _)| *number);
        implied.into_iter().map(|(_, outcome)| outcome).collect()
    }

    /// Returns whether a saved call has to wait for its turn. Any other returns at once.
    pub(in crate::replay) fn was_concurrent(&self, scope: Option<&str>, name: &str) -> bool {
        self.earlier.get(name).is_some_and(|step| {
            result_order(step) > Some(NOT_CONCURRENT)
                || self.log.ordered_by_log.contains(name)
                || self.order.knows(scope, &Outcome::Result(name.to_owned()))
        })
    }

    /// Drops whatever no longer has an outcome to replay.
    pub(super) fn prune_order(&mut self) {
        let failures: HashSet<u32> = self.failures().filter_map(|(_, tried)| tried.number).collect();
        let mut order = std::mem::take(&mut self.order);
        order.retain(|outcome| match outcome {
            Outcome::Result(name) => self.is_replayed(name),
            Outcome::Failure(_, number) => failures.contains(number),
        });
        self.saved.iter().for_each(|step| order.remove_scope(step));
        self.order = order;
    }

    /// Returns whether an earlier run has finished a call, and no retry has reopened it.
    fn is_replayed(&self, name: &str) -> bool {
        let step = self.earlier.get(name);
        step.is_some_and(|step| step.value.is_some() && (result_order(step).is_some() || step.retried_at.is_none()))
    }
}

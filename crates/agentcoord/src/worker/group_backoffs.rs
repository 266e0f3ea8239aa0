//! Gives each failing group its own [`Backoff`], so that one tenant's trouble doesn't slow the others.

use std::collections::VecDeque;

use agentcoord_core::limits;
use tokio::time::Instant;

use super::backoff::{Backoff, PauseLimits};

/// The backoffs of the groups whose latest task with one tag has failed.
pub(super) struct GroupBackoffs {
    limits: PauseLimits,
    tag: Option<String>,
    /// The one that failed last comes first.
    backoffs: VecDeque<Backoff>,
}

impl GroupBackoffs {
    pub(super) fn new(limits: PauseLimits, tag: Option<String>) -> Self {
        Self {
            limits,
            tag,
            backoffs: VecDeque::new(),
        }
    }

    /// Lists those that are backing off, even if their current pause is over.
    pub(super) fn active(&self) -> impl Iterator<Item = &Backoff> {
        self.backoffs.iter().filter(|backoff| backoff.resume_at().is_some())
    }

    pub(super) fn find(&mut self, group: &str) -> Option<&mut Backoff> {
        self.backoffs.iter_mut().find(|backoff| backoff.group() == Some(group))
    }

    /// Starts to track a group whose task has failed. With too many, the one that failed longest ago makes way.
    pub(super) fn track(&mut self, group: &str) {
        let known = self.remove(group);
        let backoff = known.unwrap_or_else(|| Backoff::new(self.limits, self.tag.clone()).for_group(group));
        self.backoffs.push_front(backoff);

        if self.backoffs.len() > limits::SKIPPED_GROUPS {
            let idle = self.backoffs.iter().rposition(|backoff| backoff.resume_at().is_none());
            self.backoffs.remove(idle.unwrap_or_default());
        }
    }

    pub(super) fn remove(&mut self, group: &str) -> Option<Backoff> {
        let position = self
            .backoffs
            .iter()
            .position(|backoff| backoff.group() == Some(group))?;
        self.backoffs.remove(position)
    }

    /// Forgets the groups that have run out of tasks, since no success would ever end their backoffs.
    pub(super) fn forget_stale(&mut self, now: Instant) {
        self.backoffs.retain(|backoff| !backoff.is_stale(now));
    }

    pub(super) fn forget_all(&mut self) {
        self.backoffs.clear();
    }
}

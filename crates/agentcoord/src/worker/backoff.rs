//! Slows a worker down while everything that it runs fails, so that an outage doesn't use up every task's attempts.
//!
//! The worker can't tell an outage from a queue full of bad tasks, except by waiting. So it tries one task after each
//! pause, and once it has paused for long enough, it blames the tasks and returns to full speed.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use agentcoord_core::agent::{ANY_TAG, BackoffReport};
use agentcoord_core::task::TaskScope;
use agentcoord_core::time::millis;
use agentcoord_util::duration::format_short;
use tokio::time::Instant;

use crate::workflow::replay::RunSummary;

/// How many different suspects have to fail in a row before the worker backs off.
const MIN_SUSPECTS: usize = 5;
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Limits on how long a worker pauses.
#[derive(Clone, Copy)]
pub(super) struct PauseLimits {
    max_pause: Duration,
    total: Duration,
}

impl PauseLimits {
    /// For a worker that stops by itself, which someone is probably waiting for.
    pub(super) const BATCH: Self = Self {
        max_pause: Duration::from_secs(15),
        total: Duration::from_secs(75),
    };

    /// For a worker that runs until it's told to stop.
    pub(super) const SERVICE: Self = Self {
        max_pause: Duration::from_secs(60),
        total: Duration::from_secs(15 * 60),
    };
}

/// What a failure is blamed on. However many of a group's tasks fail, that says nothing about other groups.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suspect {
    Task(String),
    Group(String),
}

/// A worker's latest run of failed attempts.
pub(super) struct Backoff {
    limits: PauseLimits,
    /// The tag that it's for, unless it's for all the worker's tasks.
    tag: Option<String>,
    /// The group that it's for, if it's only for one.
    group: Option<String>,
    /// What has failed, up to [`MIN_SUSPECTS`] of them.
    failed: BTreeSet<Suspect>,
    /// The names of the last few steps that failed.
    failed_steps: VecDeque<String>,
    /// The sum of all pauses.
    total_paused: Duration,
    pause: Duration,
    /// When the first pause began.
    began_at: Option<Instant>,
    /// When the latest pause began.
    paused_at: Option<Instant>,
    resume_at: Option<Instant>,
}

impl Backoff {
    pub(super) fn new(limits: PauseLimits, tag: Option<String>) -> Self {
        Self {
            limits,
            tag,
            group: None,
            failed: BTreeSet::new(),
            failed_steps: VecDeque::new(),
            total_paused: Duration::ZERO,
            pause: Duration::ZERO,
            began_at: None,
            paused_at: None,
            resume_at: None,
        }
    }

    /// Narrows it to one group's tasks.
    pub(super) fn for_group(self, name: &str) -> Self {
        Self {
            group: Some(name.to_owned()),
            ..self
        }
    }

    pub(super) fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    /// Returns whether its pause ended long ago, and no task has started since.
    pub(super) fn is_stale(&self, now: Instant) -> bool {
        self.resume_at.is_some_and(|at| at + self.limits.max_pause < now)
    }

    /// Returns when the next task may start, or `None` if the worker isn't backing off.
    pub(super) fn resume_at(&self) -> Option<Instant> {
        self.resume_at
    }

    /// Describes it for a heartbeat, if the worker is backing off.
    pub(super) fn report(&self, now: Instant) -> Option<BackoffReport> {
        let began_at = self.resume_at.and(self.began_at)?;
        let tag = match &self.group {
            Some(name) => TaskScope::group(name).to_tag().ok()?,
            None => self.tag.as_deref().unwrap_or(ANY_TAG).to_owned(),
        };
        Some(BackoffReport::new(tag, millis(now - began_at)))
    }

    /// Returns whether enough different suspects have failed in a row.
    pub(super) fn suspects_outage(&self) -> bool {
        self.failed.len() >= MIN_SUSPECTS
    }

    /// Returns whether it has paused for long enough to blame the tasks instead.
    pub(super) fn has_given_up(&self) -> bool {
        self.suspects_outage() && self.resume_at.is_none()
    }

    /// Returns what the log's messages end with.
    fn scope(&self) -> String {
        match (&self.tag, &self.group) {
            (Some(tag), Some(group)) => format!(" (only for the tag `{tag}` in the group `{group}`)"),
            (Some(tag), None) => format!(" (only for the tag `{tag}`)"),
            (None, Some(group)) => format!(" (only for the group `{group}`)"),
            (None, None) => String::new(),
        }
    }

    /// Records that a task has started. The next one may follow after a pause, in case this one is slow.
    pub(super) fn record_start(&mut self, now: Instant) {
        if self.resume_at.is_some() {
            self.resume_at = Some(now + self.pause);
        }
    }

    /// Records any outcome that's no sign of an outage.
    pub(super) fn reset(&mut self) {
        if self.resume_at.is_some() {
            tracing::info!(
                "the failures have stopped, so the worker is back to full speed{}",
                self.scope()
            );
        }
        self.forget();
    }

    pub(super) fn forget(&mut self) {
        *self = Self {
            group: self.group.take(),
            ..Self::new(self.limits, self.tag.take())
        };
    }

    /// Counts a newly saved step as a success, unless the run then failed at the same step as others. During an outage,
    /// every task still gets through the steps before the one that needs the provider.
    pub(super) fn record_steps(&mut self, summary: &RunSummary) {
        let mut failed_steps = std::mem::take(&mut self.failed_steps);
        let is_repeated = summary
            .failed_step
            .as_ref()
            .is_some_and(|step| failed_steps.contains(step));
        if summary.has_saved_step && !is_repeated {
            self.reset();
        }

        if let Some(step) = &summary.failed_step {
            failed_steps.push_front(step.clone());
            failed_steps.truncate(MIN_SUSPECTS);
        }
        self.failed_steps = failed_steps;
    }

    /// Records a failed attempt, and returns whether it starts a pause. A task that was claimed before the last
    /// pause, or at an unknown time, says nothing about whether that pause helped.
    pub(super) fn record_failure(&mut self, suspect: &Suspect, claimed_at: Option<Instant>, now: Instant) -> bool {
        if !self.suspects_outage() {
            self.failed.insert(suspect.clone());
        }
        if !self.suspects_outage() {
            return false;
        }

        let is_backing_off = self.resume_at.is_some();
        if is_backing_off && claimed_at < self.paused_at {
            return false;
        }

        if self.total_paused >= self.limits.total {
            if is_backing_off {
                self.resume_at = None;
                tracing::warn!(
                    "backing off hasn't helped, so the worker is returning to full speed{}",
                    self.scope()
                );
            }
            return false;
        }

        // Each pause is a second longer than all the earlier ones together, so they double: 1, 2, 4, 8 and so on.
        self.pause = (self.total_paused + FIRST_PAUSE).min(self.limits.max_pause);
        self.total_paused += self.pause;
        self.began_at.get_or_insert(now);
        self.paused_at = Some(now);
        self.resume_at = Some(now + self.pause);
        tracing::warn!(
            "at least {MIN_SUSPECTS} different tasks have failed in a row; backing off for {} in case it's an \
             outage{}",
            format_short(millis(self.pause)),
            self.scope()
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fails tasks, and returns the pauses that follow, in seconds.
    fn collect_pauses(backoff: &mut Backoff, tasks: impl IntoIterator<Item = u32>) -> Vec<u64> {
        let now = Instant::now();
        let fail = |task: u32| {
            backoff.record_failure(&Suspect::Task(task.to_string()), Some(now), now);
            Some((backoff.resume_at()? - now).as_secs())
        };
        tasks.into_iter().filter_map(fail).collect()
    }

    #[test]
    fn pauses_grow_and_then_stop_so_that_a_queue_of_bad_tasks_drains() {
        let mut backoff = Backoff::new(PauseLimits::BATCH, None);
        assert_eq!(collect_pauses(&mut backoff, 0..1_000), [1, 2, 4, 8, 15, 15, 15, 15]);

        backoff.reset();
        assert_eq!(collect_pauses(&mut backoff, 0..6), [1, 2]);
    }

    #[test]
    fn a_saved_step_is_a_success_unless_tasks_keep_failing_at_the_next_one() {
        for (steps, backs_off) in [(20, false), (2, true)] {
            let mut backoff = Backoff::new(PauseLimits::BATCH, None);
            for task in 0..8 {
                backoff.record_steps(&RunSummary {
                    has_saved_step: true,
                    failed_step: Some((task % steps).to_string()),
                    ..RunSummary::default()
                });
                collect_pauses(&mut backoff, [task]);
            }
            assert_eq!(backoff.resume_at().is_some(), backs_off);
        }
    }

    #[test]
    fn repeated_failures_of_a_few_tasks_cause_no_pause() {
        let mut backoff = Backoff::new(PauseLimits::BATCH, None);
        assert!(collect_pauses(&mut backoff, (0..100).map(|n| n % 4)).is_empty());
    }

    #[test]
    fn tasks_that_were_already_running_do_not_lengthen_a_pause() {
        let mut backoff = Backoff::new(PauseLimits::BATCH, None);
        assert_eq!(collect_pauses(&mut backoff, 0..5), [1]);

        assert!(!backoff.record_failure(&Suspect::Task("5".to_owned()), None, Instant::now()));
        assert_eq!(collect_pauses(&mut backoff, [6]), [2]);
    }
}

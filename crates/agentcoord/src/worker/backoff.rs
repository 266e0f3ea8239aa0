//! Slows a worker down while everything that it runs fails, so that an outage doesn't use up every task's attempts.
//!
//! The worker can't tell an outage from a queue full of bad tasks, except by waiting. So it tries one task after each
//! pause, and once it has paused for long enough, it blames the tasks and returns to full speed.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use agentcoord_core::time::millis;
use agentcoord_util::duration::format_short;
use tokio::time::Instant;

use crate::workflow::replay::Headway;

/// How many different tasks have to fail in a row before the worker backs off.
const MIN_FAILED_TASKS: usize = 5;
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

/// A worker's latest run of failed attempts.
pub(super) struct Backoff {
    limits: PauseLimits,
    /// The tasks that have failed, up to [`MIN_FAILED_TASKS`] of them.
    failed: BTreeSet<String>,
    /// The names of the last few steps that failed.
    failed_steps: VecDeque<String>,
    /// The sum of all pauses.
    total_paused: Duration,
    pause: Duration,
    resume_at: Option<Instant>,
}

impl Backoff {
    pub(super) fn new(limits: PauseLimits) -> Self {
        Self {
            limits,
            failed: BTreeSet::new(),
            failed_steps: VecDeque::new(),
            total_paused: Duration::ZERO,
            pause: Duration::ZERO,
            resume_at: None,
        }
    }

    /// Returns when the next task may start, or `None` if the worker isn't backing off.
    pub(super) fn resume_at(&self) -> Option<Instant> {
        self.resume_at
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
            tracing::info!("the failures have stopped, so the worker is back to full speed");
        }
        *self = Self::new(self.limits);
    }

    /// Counts a newly saved step as a success, unless the run then failed at the same step as others. During an outage,
    /// every task still gets through the steps before the one that needs the provider.
    pub(super) fn record_headway(&mut self, headway: Headway) {
        let mut failed_steps = std::mem::take(&mut self.failed_steps);
        let is_repeated = headway
            .failed_step
            .as_ref()
            .is_some_and(|step| failed_steps.contains(step));
        if headway.has_saved_step && !is_repeated {
            self.reset();
        }

        if let Some(step) = headway.failed_step {
            failed_steps.push_front(step);
            failed_steps.truncate(MIN_FAILED_TASKS);
        }
        self.failed_steps = failed_steps;
    }

    /// Records a failed attempt, and returns whether it starts a pause. `is_recent` is false for a task that was
    /// claimed before the last pause, and so says nothing about whether the pause helped.
    pub(super) fn record_failure(&mut self, task: &str, is_recent: bool, now: Instant) -> bool {
        if self.failed.len() < MIN_FAILED_TASKS {
            self.failed.insert(task.to_owned());
        }
        if self.failed.len() < MIN_FAILED_TASKS {
            return false;
        }

        let is_backing_off = self.resume_at.is_some();
        if is_backing_off && !is_recent {
            return false;
        }

        if self.total_paused >= self.limits.total {
            if is_backing_off {
                self.resume_at = None;
                tracing::warn!("backing off hasn't helped, so the worker is returning to full speed");
            }
            return false;
        }

        // Each pause is a second longer than all the earlier ones together, so they double: 1, 2, 4, 8 and so on.
        self.pause = (self.total_paused + FIRST_PAUSE).min(self.limits.max_pause);
        self.total_paused += self.pause;
        self.resume_at = Some(now + self.pause);
        tracing::warn!(
            "at least {MIN_FAILED_TASKS} different tasks have failed in a row; backing off for {} in case it's an outage",
            format_short(millis(self.pause))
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
            backoff.record_failure(&task.to_string(), true, now);
            Some((backoff.resume_at()? - now).as_secs())
        };
        tasks.into_iter().filter_map(fail).collect()
    }

    #[test]
    fn pauses_grow_and_then_stop_so_that_a_queue_of_bad_tasks_drains() {
        let mut backoff = Backoff::new(PauseLimits::BATCH);
        assert_eq!(collect_pauses(&mut backoff, 0..1_000), [1, 2, 4, 8, 15, 15, 15, 15]);

        backoff.reset();
        assert_eq!(collect_pauses(&mut backoff, 0..6), [1, 2]);
    }

    #[test]
    fn a_saved_step_is_a_success_unless_tasks_keep_failing_at_the_next_one() {
        for (steps, backs_off) in [(20, false), (2, true)] {
            let mut backoff = Backoff::new(PauseLimits::BATCH);
            for task in 0..8 {
                backoff.record_headway(Headway {
                    has_saved_step: true,
                    failed_step: Some((task % steps).to_string()),
                });
                collect_pauses(&mut backoff, [task]);
            }
            assert_eq!(backoff.resume_at().is_some(), backs_off);
        }
    }

    #[test]
    fn repeated_failures_of_a_few_tasks_cause_no_pause() {
        let mut backoff = Backoff::new(PauseLimits::BATCH);
        assert!(collect_pauses(&mut backoff, (0..100).map(|n| n % 4)).is_empty());
    }

    #[test]
    fn tasks_that_were_already_running_do_not_lengthen_a_pause() {
        let mut backoff = Backoff::new(PauseLimits::BATCH);
        assert_eq!(collect_pauses(&mut backoff, 0..5), [1]);

        assert!(!backoff.record_failure("5", false, Instant::now()));
        assert_eq!(collect_pauses(&mut backoff, [6]), [2]);
    }
}

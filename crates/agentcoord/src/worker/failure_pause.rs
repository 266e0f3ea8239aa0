//! Slows `tasks work` down while every command fails. Its tasks only have three attempts, so a broken command would
//! otherwise fail the whole queue within seconds.
//!
//! A broken command looks just like a queue full of bad tasks. So the worker starts one task after each pause, and once
//! it has paused for long enough, it blames the tasks and returns to full speed.
//!
//! A library's worker never pauses, because it can't tell an outage from one customer's bad key. There, a failure only
//! delays its own task.

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord_core::record::TaskRecord;
use tokio::time::Instant;

use crate::task::Fate;

/// How many different suspects have to fail in a row before the worker pauses.
const MIN_SUSPECTS: usize = 5;
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Limits on how long a worker pauses.
#[derive(Clone, Copy)]
pub(super) struct PauseLimits {
    longest: Duration,
    total: Duration,
}

impl PauseLimits {
    /// For a worker that stops by itself, which someone is probably waiting for.
    pub(super) const BATCH: Self = Self {
        longest: Duration::from_secs(15),
        total: Duration::from_secs(75),
    };

    /// For a worker that runs until it's told to stop.
    pub(super) const SERVICE: Self = Self {
        longest: Duration::from_secs(60),
        total: Duration::from_secs(15 * 60),
    };
}

/// What a failure is blamed on. However many of a group's tasks fail, that says nothing about other groups.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Suspect {
    Task(String),
    Group(String),
}

/// A worker's latest run of failed attempts.
pub(super) struct FailurePause {
    limits: PauseLimits,
    /// What has failed, up to [`MIN_SUSPECTS`] of them.
    suspects: BTreeSet<Suspect>,
    total_paused: Duration,
    resume_at: Option<Instant>,
}

impl FailurePause {
    pub(super) fn new(limits: PauseLimits) -> Self {
        Self {
            limits,
            suspects: BTreeSet::new(),
            total_paused: Duration::ZERO,
            resume_at: None,
        }
    }

    /// Returns when the next task may start, or `None` if the worker is running at full speed.
    pub(super) fn resume_at(&self) -> Option<Instant> {
        self.resume_at
    }

    /// Records that a task has started. Unless it succeeds, the next one has to wait for another pause.
    pub(super) fn record_start(&mut self, now: Instant) {
        // A task that was claimed just before the first pause doesn't lengthen it.
        if self.resume_at.is_none_or(|at| at > now) {
            return;
        }

        if self.total_paused < self.limits.total {
            self.begin_pause(now);
        } else {
            self.resume_at = None;
            tracing::warn!("pausing hasn't helped, so the worker is returning to full speed");
        }
    }

    /// Records what became of a task, and returns whether that starts the first pause.
    pub(super) fn record_fate(&mut self, task: &TaskRecord, fate: &Fate, now: Instant) -> bool {
        match fate {
            Fate::Retried(..) | Fate::Dead(_) => return self.record_failure(task, now),
            // A fatal failure is the task's own fault, and a snooze doesn't use up an attempt.
            Fate::Completed | Fate::Failed(_) | Fate::Released(_) => self.reset(),
            // These don't say whether the command works.
            Fate::Lost { .. } | Fate::Waiting(_) | Fate::Delegated => {}
        }
        false
    }

    fn record_failure(&mut self, task: &TaskRecord, now: Instant) -> bool {
        if self.suspects.len() == MIN_SUSPECTS {
            return false;
        }

        self.suspects.insert(match task.facts().group() {
            Some(group) => Suspect::Group(group.to_owned()),
            None => Suspect::Task(task.id.to_string()),
        });
        if self.suspects.len() < MIN_SUSPECTS {
            return false;
        }

        self.begin_pause(now);
        tracing::warn!(
            "{MIN_SUSPECTS} different tasks have failed in a row, so the worker will pause before each task until one \
             succeeds"
        );
        true
    }

    fn begin_pause(&mut self, now: Instant) {
        // Each pause is a second longer than all the earlier ones together, so they double: 1, 2, 4, 8 and so on.
        let pause = (self.total_paused + FIRST_PAUSE).min(self.limits.longest);
        self.total_paused += pause;
        self.resume_at = Some(now + pause);
    }

    fn reset(&mut self) {
        if self.resume_at.is_some() {
            tracing::info!("the failures have stopped, so the worker is back to full speed");
        }
        *self = Self::new(self.limits);
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::ids::Id;
    use agentcoord_core::task::{Membership, NewTask};

    use super::*;

    fn new_task(group: Option<&str>) -> TaskRecord {
        let mut task = TaskRecord::from(NewTask::titled("Work"));
        task.id = Id::random();
        task.membership = group.map(|name| {
            let mut member = Membership::default();
            member.group = name.to_owned();
            member
        });
        task
    }

    /// Runs tasks as soon as they may start, and returns the pauses between them, in seconds.
    fn collect_pauses(runs: impl IntoIterator<Item = (TaskRecord, Fate)>) -> Vec<u64> {
        let mut pause = FailurePause::new(PauseLimits::BATCH);
        let mut now = Instant::now();
        let mut pauses = Vec::new();

        for (task, fate) in runs {
            if let Some(at) = pause.resume_at() {
                pauses.push((at - now).as_secs());
                now = at;
            }
            pause.record_start(now);
            pause.record_fate(&task, &fate, now);
        }
        pauses
    }

    fn fail(task: TaskRecord) -> (TaskRecord, Fate) {
        (task, Fate::Dead("exited with code 1".to_owned()))
    }

    #[test]
    fn pauses_grow_and_then_stop_so_that_a_queue_of_bad_tasks_drains() {
        let runs = (0..100).map(|_| fail(new_task(None)));
        assert_eq!(collect_pauses(runs), [1, 2, 4, 8, 15, 15, 15, 15]);
    }

    #[test]
    fn success_fatal_failure_or_snooze_starts_the_count_again() {
        for fate in [
            Fate::Completed,
            Fate::Failed(String::new()),
            Fate::Released(FIRST_PAUSE),
        ] {
            let run = |number: u32| match number {
                6 | 11 => (new_task(None), fate.clone()),
                _ => fail(new_task(None)),
            };
            assert_eq!(collect_pauses((0..18).map(run)), [1, 2, 1]);
        }
    }

    #[test]
    fn each_task_and_each_group_only_counts_once() {
        let tasks = [(); 4].map(|()| new_task(None));
        assert!(collect_pauses(tasks.into_iter().cycle().take(100).map(fail)).is_empty());

        let in_groups = |groups: u32| (0..7).map(move |n| fail(new_task(Some(&format!("tenant-{}", n % groups)))));
        assert!(collect_pauses(in_groups(4)).is_empty());
        assert_eq!(collect_pauses(in_groups(5)), [1, 2]);
    }
}

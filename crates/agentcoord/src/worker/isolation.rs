//! Runs a task alone if a worker has died while running it.
//!
//! When a process dies, the backend counts a crash against every task that it had claimed, and those tasks are next in
//! the queue. If they ran together again, the one that kills its worker would take the others down with it every time.

use std::collections::VecDeque;
use std::time::Duration;

use agentcoord_core::limits;
use agentcoord_core::task::FailedAttemptRecord;
use tokio::time::Instant;

use crate::task::Task;

/// How many lost claims a worker remembers.
const MAX_LOST_CLAIMS: usize = 1_000;

/// How long a worker stops claiming so that its running tasks can end. After a first crash, which usually just means
/// that a worker was killed, that's all that a task gets.
pub(super) const DRAIN_TIME: Duration = Duration::from_secs(3);
/// How long a task waits for an idle worker, or has one to itself, if one more crash would make it dead. There has to
/// be a limit, because tasks can wait for each other.
const ISOLATION_BEFORE_LAST_CRASH: Duration = Duration::from_secs(10 * 60);
/// How long such a task is snoozed while the worker is busy.
pub(super) const POSTPONEMENT: Duration = Duration::from_secs(5);

/// The tasks whose claim this worker has lost while it was running them. The backend counts an expired session as a
/// crash too, and can't tell whether the process had died. The process itself can.
#[derive(Default)]
pub(super) struct LostClaims(VecDeque<String>);

impl LostClaims {
    pub(super) fn add(&mut self, task: &Task) {
        self.0.truncate(MAX_LOST_CLAIMS - 1);
        self.0.push_front(task.short_id().to_owned());
    }

    /// Returns for how long a task is kept apart from the others, or `None` if it has no need to.
    pub(super) fn isolation_time(&self, task: &Task) -> Option<Duration> {
        match task.detail().task.crashes {
            0 => None,
            _ if has_only_timed_out(task) || self.0.iter().any(|id| id == task.short_id()) => None,
            crashes if crashes + 1 < limits::MAX_CRASHES => Some(DRAIN_TIME),
            _ => Some(ISOLATION_BEFORE_LAST_CRASH),
        }
    }
}

/// Returns whether every crash that counts against a task was really a lease that expired under a live worker.
fn has_only_timed_out(task: &Task) -> bool {
    let detail = task.detail();
    let newest_first = detail.failed_attempts.iter().rev();
    let crashes = newest_first.filter(|attempt| attempt.crashed == Some(true));
    crashes
        .take(detail.task.crashes as usize)
        .all(FailedAttemptRecord::has_timed_out)
}

/// What a worker's other slots are doing when one of them has claimed a task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherSlots {
    Idle,
    /// Some are claiming, but none is running a task.
    Claiming,
    Running,
}

/// What a slot does with the task that it has claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Start,
    /// Returns it to the queue while the other slots empty.
    Return,
    /// Snoozes it, and carries on with other tasks.
    Postpone,
}

/// Whether a worker is limited to one task at a time.
#[derive(Default)]
pub(super) struct Isolation {
    /// When a task started to run alone, or to wait for that.
    since: Option<Instant>,
    /// When the limit of one task at a time is lifted.
    until: Option<Instant>,
    /// When a task was last snoozed because the other slots were still busy.
    postponed_at: Option<Instant>,
}

impl Isolation {
    /// Returns when the worker may use all its slots again, or `None` if it may now.
    pub(super) fn until(&self, now: Instant) -> Option<Instant> {
        self.until.filter(|until| *until > now)
    }

    /// Decides what a slot does with a task that it has claimed. `isolation_time` is `None` for an ordinary task, which
    /// always starts.
    pub(super) fn admit(&mut self, isolation_time: Option<Duration>, others: OtherSlots, now: Instant) -> Admission {
        if let Some(isolation_time) = isolation_time {
            return self.admit_suspect(isolation_time, others, now);
        }

        if others == OtherSlots::Idle || !self.is_in_progress(now) {
            *self = Self::default();
        }
        Admission::Start
    }

    /// Returns whether a task is running alone, or is still waiting to.
    fn is_in_progress(&self, now: Instant) -> bool {
        // A postponed task that doesn't come back has been cancelled, or has found another worker.
        let expects_postponed_task = self.postponed_at.is_some_and(|at| now < at + 2 * POSTPONEMENT);
        self.until(now).is_some() || expects_postponed_task
    }

    /// Decides about a task that may have killed a worker. It starts at once if it has the worker to itself. Otherwise:
    ///
    /// 1. For [`DRAIN_TIME`], it goes back in the queue, and the worker stops claiming so that the other slots empty.
    /// 2. For the rest of `isolation_time`, it's postponed, and the worker carries on with other tasks.
    /// 3. After that, it starts alongside them.
    fn admit_suspect(&mut self, isolation_time: Duration, others: OtherSlots, now: Instant) -> Admission {
        // Only running tasks can keep it waiting for long, so without any, the clock starts over.
        if others != OtherSlots::Running {
            *self = Self::default();
        }
        let since = *self.since.get_or_insert(now);

        if others == OtherSlots::Idle {
            self.until = Some(since + isolation_time);
            Admission::Start
        } else if now < since + DRAIN_TIME {
            self.until = self.until.max(Some(since + DRAIN_TIME));
            Admission::Return
        } else if now < since + isolation_time {
            self.postponed_at = Some(now);
            Admission::Postpone
        } else {
            Admission::Start
        }
    }
}

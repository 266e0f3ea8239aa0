//! Runs a task alone if a worker has died while running it.
//!
//! When a process dies, the backend counts a crash against every task that it had claimed, and those tasks are next in
//! the queue. If they ran together again, the one that kills its worker would take the others down with it every time.

use std::collections::VecDeque;
use std::time::Duration;

use agentcoord_core::limits;
use tokio::time::Instant;

use crate::task::Task;

/// How many lost claims a worker remembers.
const MAX_LOST_CLAIMS: usize = 1_000;

/// How long a task may hold up the others after its first crash, which usually just means that a worker was killed.
const ISOLATION_AFTER_FIRST_CRASH: Duration = Duration::from_secs(3);
/// How long a task may hold up the others if one more crash would make it dead. There has to be a limit, because tasks
/// can wait for each other.
const ISOLATION_BEFORE_LAST_CRASH: Duration = Duration::from_secs(10 * 60);

/// The tasks whose claim this worker has lost while it was running them. The backend counts an expired lease as a crash
/// too, and can't tell whether the process had died. The process itself can.
#[derive(Default)]
pub(super) struct LostClaims(VecDeque<String>);

impl LostClaims {
    pub(super) fn add(&mut self, task: &Task) {
        self.0.truncate(MAX_LOST_CLAIMS - 1);
        self.0.push_front(task.id().to_owned());
    }

    /// Returns how long a task may hold up the others in order to run alone, or `None` if it has no need to.
    pub(super) fn isolation_time(&self, task: &Task) -> Option<Duration> {
        match task.detail().task.crashes {
            0 => None,
            _ if self.0.iter().any(|id| id == task.id()) => None,
            crashes if crashes + 1 < limits::MAX_CRASHES => Some(ISOLATION_AFTER_FIRST_CRASH),
            _ => Some(ISOLATION_BEFORE_LAST_CRASH),
        }
    }
}

/// What a worker's other slots are doing when one of them has claimed a task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherSlots {
    Idle,
    /// Some are claiming, but none is running a task.
    Claiming,
    Running,
}

/// Whether a worker is limited to one task at a time.
#[derive(Default)]
pub(super) struct Isolation {
    /// When a task started to run alone, or to wait for that.
    since: Option<Instant>,
    until: Option<Instant>,
}

impl Isolation {
    /// Returns when the worker may use all its slots again, or `None` if it may now.
    pub(super) fn until(&self, now: Instant) -> Option<Instant> {
        self.until.filter(|until| *until > now)
    }

    /// Returns whether a claimed task may start. If not, it has to return to the queue while the other slots empty.
    pub(super) fn admit(&mut self, isolation_time: Option<Duration>, other_slots: OtherSlots, now: Instant) -> bool {
        let Some(isolation_time) = isolation_time else {
            if other_slots == OtherSlots::Idle || self.until(now).is_none() {
                *self = Self::default();
            }
            return true;
        };

        if other_slots != OtherSlots::Running {
            *self = Self::default();
        }

        let until = *self.since.get_or_insert(now) + isolation_time;
        self.until = self.until.max(Some(until));
        other_slots == OtherSlots::Idle || self.until(now).is_none()
    }
}

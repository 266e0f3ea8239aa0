//! What's known about the tasks that are waiting for a worker.

use serde::{Deserialize, Serialize};

use super::TaskRecord;
use crate::limits;
use crate::time::WallMs;

/// The ready tasks that have one tag and the same requirements.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReadyQueue {
    /// [`ANY_TAG`](crate::agent::ANY_TAG) stands for all tasks, whatever their tags.
    pub tag: String,
    pub requires: Vec<String>,
    pub count: usize,
    /// Whether there may be more than were counted.
    pub is_partial: bool,
    /// The first few of each priority.
    pub first: Vec<ReadyTask>,
}

/// A task that's waiting for a worker.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReadyTask {
    pub record: TaskRecord,
    /// When it last became ready.
    pub since: WallMs,
}

/// The last two counts of the ready tasks, which show whether a backlog is growing.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct BacklogSamples {
    pub(crate) ready: u64,
    pub(crate) at: Option<WallMs>,
    pub(crate) earlier_ready: u64,
    pub(crate) earlier_at: Option<WallMs>,
}

impl BacklogSamples {
    pub(crate) fn is_recent(&self, now: WallMs) -> bool {
        self.at.is_some_and(|at| now < at + limits::BACKLOG_SAMPLING)
    }

    /// Returns the latest count that's old enough to compare with.
    pub(crate) fn baseline(&self, now: WallMs) -> Option<(u64, WallMs)> {
        if self.is_recent(now) {
            Some((self.earlier_ready, self.earlier_at?))
        } else {
            Some((self.ready, self.at?))
        }
    }
}

//! What a worker has done.

use serde::Serialize;

use crate::task::Fate;

/// A summary of a worker's results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WorkerSummary {
    /// Completed tasks.
    pub completed: u64,
    /// Failed attempts that left the task to be retried.
    pub retried: u64,
    /// Tasks that failed permanently, because of a fatal failure, or because they ran out of attempts or their lease
    /// expired too often.
    pub failed: u64,
    /// Tasks that were put back, snoozed or left waiting, or were still in the merge queue when the worker was stopped.
    pub released: u64,
    /// Claims that were lost before the result could be recorded, so nothing was written.
    pub lost: u64,
}

impl WorkerSummary {
    pub(super) fn record(&mut self, fate: &Fate) {
        match fate {
            Fate::Completed => self.completed += 1,
            Fate::Retried(..) => self.retried += 1,
            Fate::Dead(_) | Fate::Failed(_) => self.failed += 1,
            Fate::Released(_) | Fate::Waiting(_) | Fate::Delegated => self.released += 1,
            Fate::Lost { is_dead, .. } => {
                self.lost += 1;
                self.failed += u64::from(*is_dead);
            }
        }
    }
}

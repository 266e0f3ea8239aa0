//! What a worker has done.

use serde::Serialize;

/// A summary of a worker's results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Worked {
    /// Completed tasks.
    pub completed: u64,
    /// Failed attempts that left the task to be retried.
    pub retried: u64,
    /// Tasks that failed permanently, because of a fatal failure or because they ran out of attempts.
    pub failed: u64,
    /// Tasks that were put back or snoozed.
    pub released: u64,
    /// Claims that were lost before the result could be recorded, so nothing was written.
    pub lost: u64,
}

//! What a worker has done.

use serde::Serialize;

/// Numbers of a worker's results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Worked {
    /// Completed tasks.
    pub completed: u64,
    /// Failed attempts of tasks that are tried again.
    pub retried: u64,
    /// Tasks that failed for good: no other attempt would help, or none is left.
    pub failed: u64,
    /// Tasks that were put back or snoozed.
    pub released: u64,
    /// Claims that ended before the result was recorded: nothing was written.
    pub lost: u64,
}

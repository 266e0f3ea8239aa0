//! Tells a lease that expired under a live worker from a crash. `lua/retries.lua` has the same text.

use crate::task::record::FailedAttemptRecord;

/// The reason of such an attempt, and the task's error if it was the last.
pub(crate) const TIMED_OUT: &str = "timed out: its lease ended while it was still running";

impl FailedAttemptRecord {
    /// Returns whether the attempt counts as a crash, although its worker was still alive when its lease expired.
    #[must_use]
    pub fn has_timed_out(&self) -> bool {
        self.crashed == Some(true) && self.reason == TIMED_OUT
    }
}

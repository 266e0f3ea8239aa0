//! The retention limits, which determine which finished records are deleted.

use crate::time::WallMs;

/// Which finished records are due for deletion.
pub(super) struct Cutoff {
    /// Records that finished at or before this time are old.
    pub(super) finished_by: WallMs,
    pub(super) keep: u64,
}

impl Cutoff {
    /// Returns whether to keep a record that's the oldest of `count`. If so, all newer ones are kept too.
    pub(super) fn keeps(&self, finished_at: &str, count: u64) -> bool {
        let is_old = finished_at.parse::<u64>().is_ok_and(|time| time <= self.finished_by);
        !is_old && count <= self.keep
    }
}

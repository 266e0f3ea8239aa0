//! The line between the history that stays and the history that goes.

use crate::time::WallMs;

/// Which finished records are due for deletion.
pub(super) struct Cutoff {
    /// Records that finished at or before this time are old.
    pub(super) old: WallMs,
    pub(super) keep: u64,
}

impl Cutoff {
    /// Returns whether to keep a record that finished `at` and is the oldest of `count`. If so, all newer ones are kept
    /// too.
    pub(super) fn spares(&self, at: &str, count: u64) -> bool {
        let is_old = at.parse::<u64>().is_ok_and(|at| at <= self.old);
        !is_old && count <= self.keep
    }
}

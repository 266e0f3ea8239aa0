//! The line between the history that stays and the history that goes.

use crate::time::WallMs;

/// Which final records are due to be deleted.
pub(super) struct Cutoff {
    /// Records that became final at this time or earlier are old.
    pub(super) old: WallMs,
    pub(super) keep: u64,
}

impl Cutoff {
    /// Whether a record that became final `at` stays, if it's the oldest of `count`. All younger ones then stay too.
    pub(super) fn spares(&self, at: &str, count: u64) -> bool {
        let is_old = at.parse::<u64>().is_ok_and(|at| at <= self.old);
        !is_old && count <= self.keep
    }
}

//! The retention limits, which determine which finished records are deleted.

use crate::record::Counts;
use crate::time::WallMs;

/// Which finished records are due for deletion.
pub(super) struct Cutoff {
    /// Records that finished at or before this time are old.
    pub(super) finished_by: WallMs,
    pub(super) older_than: u64,
    pub(super) keep: u64,
}

impl Cutoff {
    /// Names these limits, for the records that say how far a prune has come.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.older_than, self.keep)
    }

    /// Returns whether to keep a record that's the oldest of `count`. If so, all newer ones are kept too.
    pub(super) fn keeps(&self, finished_at: &str, count: u64) -> bool {
        let is_old = finished_at.parse::<u64>().is_ok_and(|time| time <= self.finished_by);
        !is_old && count <= self.keep
    }

    /// Returns whether to keep a failed task that's over the count limit, and delete a newer task instead.
    ///
    /// Failed tasks leave a tenth of the limit to the others. Otherwise, after an outage, results would be deleted
    /// before anyone could read them.
    pub(super) fn spares_failure(&self, finished_at: WallMs, counts: &Counts) -> bool {
        let failures = u64::try_from(counts.failed + counts.dead).unwrap_or(0);
        finished_at > self.finished_by && failures <= self.keep - self.keep / 10
    }
}

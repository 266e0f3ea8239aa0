//! Records when landings write to the files of a checkout, so that hooks don't blame an agent for those changes.
//!
//! Times are in milliseconds on the file system's clock. The record only affects warnings, so it's kept as a cache.

use std::ops::RangeInclusive;
use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord_git::git_dir_of;
use agentcoord_system::machine;
use agentcoord_util::duration::{millis, now_millis};

/// How many updates of one checkout are remembered.
const MAX_UPDATES: usize = 50;

/// How long an update is taken to last if its process is killed.
const MAX_UPDATE_MS: u64 = 30_000;

type Updates = Vec<RangeInclusive<u64>>;

/// Marks a checkout as being updated by a landing, until it's dropped.
pub(crate) struct CheckoutUpdate {
    record: CacheFile<Updates>,
    started_at: u64,
}

impl CheckoutUpdate {
    /// Call this before the first write, because a hook may look at a file at any moment.
    pub(crate) fn begin(root: &Path) -> Self {
        let record = record_file(root);
        let started_at = millis(machine::file_clock());

        record.update(|updates| {
            updates.push(unfinished(started_at));
            updates.drain(..updates.len().saturating_sub(MAX_UPDATES));
        });
        Self { record, started_at }
    }
}

impl Drop for CheckoutUpdate {
    fn drop(&mut self) {
        // The file system's clock is coarse, and a file may be stamped slightly ahead of it.
        let finished_at = now_millis();

        self.record.update(|updates| {
            if let Some(update) = updates
                .iter_mut()
                .find(|update| **update == unfinished(self.started_at))
            {
                *update = self.started_at..=finished_at;
            }
        });
    }
}

/// Returns whether a landing was writing to the checkout at `root` when one of its files changed.
pub fn was_changed_by_landing(root: &Path, changed_at: u64) -> bool {
    let updates = record_file(root).read_existing().unwrap_or_default();
    updates.iter().any(|update| update.contains(&changed_at))
}

fn unfinished(started_at: u64) -> RangeInclusive<u64> {
    started_at..=started_at + MAX_UPDATE_MS
}

fn record_file(root: &Path) -> CacheFile<Updates> {
    CacheFile::new(git_dir_of(root).join("agentcoord/land-updates"))
}

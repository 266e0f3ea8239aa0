//! Remembers which ignored files the setup and the check write, so that they aren't mistaken for an agent's work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use agentcoord::backend::state_file::CacheFile;
use agentcoord_check::PreparedWorktree;
use agentcoord_git::RepoPath;

use super::store::Queue;

/// When each ignored file that a scratch worktree was given had last been modified, before any command ran there.
#[derive(Debug)]
pub struct OutputWatch(BTreeMap<RepoPath, SystemTime>);

impl OutputWatch {
    /// Call this before running the setup or the check.
    pub fn start(worktree: &PreparedWorktree) -> Self {
        let stamp = |path| read_modified(worktree, &path).map(|time| (path, time));
        Self(worktree.provided_files().into_iter().filter_map(stamp).collect())
    }

    /// Stores which ignored files have been added or rewritten since, in place of an earlier check's.
    pub fn finish(self, worktree: &PreparedWorktree, queue: &Queue) {
        // Without the list, a report may name too many files, which is no reason to fail a check.
        let Ok(mut files) = worktree.list_ignored_files() else {
            return;
        };
        files.retain(|path| read_modified(worktree, path).as_ref() != self.0.get(path));
        queue
            .outputs_file()
            .update(|outputs| *outputs = files.into_iter().collect());
    }
}

impl Queue {
    /// Lists the ignored files that a team's latest successful check has written, including its setup.
    pub fn list_check_outputs(&self) -> BTreeSet<RepoPath> {
        self.outputs_file().read()
    }

    fn outputs_file(&self) -> CacheFile<BTreeSet<RepoPath>> {
        CacheFile::new(self.dir.join("check-outputs"))
    }
}

fn read_modified(worktree: &PreparedWorktree, path: &RepoPath) -> Option<SystemTime> {
    path.under(worktree.root()).symlink_metadata().ok()?.modified().ok()
}

//! Keeps files locked while `agentcoord commit` is working on them.
//!
//! The commit is on the branch before that command has finished. It may still be undone, and the agent may have asked to
//! keep its locks, so nobody else may release them in the meantime.

use std::path::Path;

use agentcoord::core::lock::LockPath;

use super::committed::Heads;
use crate::state::editors::{Editor, EditorsFile};

/// Stops [`CommittedLocks`](crate::CommittedLocks) from releasing some files, until it's dropped.
///
/// If the process is killed first, their locks last as long as those on uncommitted files.
#[derive(Debug)]
pub struct PendingCommit<'a> {
    state_dir: &'a Path,
    root: &'a Path,
    paths: Vec<LockPath>,
}

impl<'a> PendingCommit<'a> {
    /// Call this before committing these files in the checkout at `root`.
    #[must_use]
    pub fn begin(state_dir: &'a Path, root: &'a Path, mut paths: Vec<LockPath>) -> Self {
        // A large commit would otherwise leave a state file for each path that no hook has locked.
        paths.retain(|path| !EditorsFile::new(state_dir, path).read().is_empty());

        let pending = Self { state_dir, root, paths };
        pending.update_editors(|editor, _| editor.is_committing = true);
        pending
    }

    /// Keeps the files, which have just been committed, locked until they're committed again.
    pub fn keep_locks(self) {
        let mut heads = Heads::default();
        self.update_editors(|editor, path| {
            editor.base = heads.for_file(self.root, path);
            editor.is_kept = true;
        });
    }

    fn update_editors(&self, mut change: impl FnMut(&mut Editor, &LockPath)) {
        for path in &self.paths {
            EditorsFile::new(self.state_dir, path).update(|editors| {
                for editor in editors.iter_mut().filter(|editor| editor.root == self.root) {
                    change(editor, path);
                }
            });
        }
    }
}

impl Drop for PendingCommit<'_> {
    fn drop(&mut self) {
        self.update_editors(|editor, _| editor.is_committing = false);
    }
}

//! Brings what git's hooks changed in a scratch worktree back into the checkout, without overwriting anyone's edits.

use agentcoord_git::{CommitId, Git, RepoPath, Result, TreeId};

/// The state of the checkout before git's hooks run.
pub(super) struct Baseline<'a> {
    pub(super) branch_ref: &'a str,
    /// The commit that the branch points to.
    pub(super) tip: CommitId,
    /// What everyone has staged.
    pub(super) index: TreeId,
    /// What's being committed: the tip plus the agent's files.
    pub(super) tree: TreeId,
    /// The agent's files.
    pub(super) files: &'a [RepoPath],
    /// Those of them that the commit removes, in order. The scratch worktree may have an ignored copy.
    pub(super) removed: &'a [RepoPath],
}

impl Baseline<'_> {
    /// Stores the scratch worktree's files as the hooks have left them.
    ///
    /// The agent's files and the `committed` ones count even if a hook has unstaged them. Otherwise they'd be deleted
    /// from the checkout.
    pub(super) fn snapshot_worktree(&self, scratch: &Git, committed: &[RepoPath]) -> Result<TreeId> {
        scratch.add_tracked()?;

        let mut unstaged = scratch.files_outside_index(&[self.files, committed].concat())?;
        unstaged.retain(|file| self.removed.binary_search(file).is_err());
        scratch.force_add(&unstaged)?;

        scratch.write_tree()
    }

    /// Updates the checkout's index and files after a commit, or after the hooks have refused one. `after_hooks` is the
    /// tree that they've left.
    ///
    /// Returns the files that were skipped because they've also changed in the checkout.
    pub(super) fn update_checkout(
        &self,
        git: &Git,
        after_hooks: &TreeId,
        committed: &[RepoPath],
    ) -> Result<Vec<RepoPath>> {
        let added_by_hooks = committed.iter().filter(|file| !self.files.contains(file));
        let mut files: Vec<RepoPath> = self.files.iter().chain(added_by_hooks).cloned().collect();
        let staged_by_others = git.diff_index(&self.tree, &files)?;

        let changed = self.list_hook_changes(git, after_hooks, &files)?;
        if !changed.is_empty() {
            git.refresh_index()?;
        }

        let mut skipped = Vec::new();
        for file in changed {
            // The patch fails if the file has been edited in the meantime.
            if staged_by_others.contains(&file) || self.patch_file(git, after_hooks, &file).is_err() {
                skipped.push(file);
            }
        }

        // What others have staged stays, except in the agent's own files.
        files.retain(|file| self.files.contains(file) || !staged_by_others.contains(file));
        self.reset_index(git, &files)?;
        Ok(skipped)
    }

    /// Lists the `files` that the hooks have changed. One that they merely reset to the last commit doesn't count, so
    /// that it keeps the agent's edits.
    fn list_hook_changes(&self, git: &Git, after_hooks: &TreeId, files: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let differing_from_tip = git.diff_trees(&self.tip, after_hooks, files)?;

        let mut changed = git.diff_trees(&self.tree, after_hooks, files)?;
        changed.retain(|file| differing_from_tip.contains(file));
        Ok(changed)
    }

    fn patch_file(&self, git: &Git, after_hooks: &TreeId, file: &RepoPath) -> Result<()> {
        git.apply_patch(git.create_patch(&self.tree, after_hooks, file)?)
    }

    /// Makes the index entries of `files` match the new commit, or if there is none, puts them back as they were.
    pub(super) fn reset_index(&self, git: &Git, files: &[RepoPath]) -> Result<()> {
        if git.resolve(self.branch_ref)? == self.tip {
            git.reset_index(&self.index, files)
        } else {
            git.reset_index("HEAD", files)
        }
    }
}

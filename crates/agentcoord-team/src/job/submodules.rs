//! Tells what an agent has done in a submodule from what was there before, and keeps the rest up to date.
//!
//! Git can't do that. It doesn't update a submodule when the branch moves, so an old checkout looks like a downgrade.
//! And it reports nothing below a submodule that isn't checked out.

use std::collections::BTreeMap;
use std::slice;

use agentcoord_git::{CommitId, Mode, ObjectId, RepoPath};

use super::Job;
use super::branch::Branch;
use super::submodule_state::{Submodule, has_own_commit, read_commit};
use crate::error::{Result, TeamError};

/// What to do with a submodule's directory.
enum Update<'a> {
    Leave,
    CheckOut(&'a ObjectId),
    Empty,
}

impl Job<'_> {
    /// Records where a turn has left the submodules. Call this once its work is staged, and before the branch moves.
    pub(super) fn record_submodule_commits(&mut self, target: &CommitId) -> Result<()> {
        for (path, staged) in self.branch(target).list_staged_submodules()? {
            // One that the agent has added is all its own work.
            let is_known = self.record.submodules.contains_key(&path);
            let is_added_by_agent = !is_known && !self.branch(target).is_from_target(&path, Some(&staged))?;
            if is_added_by_agent {
                continue;
            }
            let commit = read_commit(&path.under(&self.worktree.root))?;
            self.record.submodules.entry(path).or_default().commit = commit;
        }
        Ok(())
    }
}

impl Branch<'_> {
    /// Makes each submodule that the agent hasn't touched follow the branch. One that can't is emptied, and so is one
    /// that the target has removed, which would be in the way of catching up.
    pub(super) fn update_submodules(&self) -> Result<()> {
        let staged = self.list_staged_submodules()?;

        for (path, before) in self.submodules {
            // One that was never checked out has nothing to update.
            let Some(recorded) = &before.commit else { continue };

            match self.decide_update(path, recorded, staged.get(path))? {
                Update::Leave => {}
                Update::CheckOut(commit) => self.check_out_submodule(path, commit)?,
                Update::Empty => self.empty_submodule(path)?,
            }
        }
        Ok(())
    }

    /// `recorded` is the commit that was checked out before the turn, and `staged` is the one that the branch wants.
    fn decide_update<'c>(
        &self,
        path: &RepoPath,
        recorded: &ObjectId,
        staged: Option<&'c ObjectId>,
    ) -> Result<Update<'c>> {
        let git = &self.worktree.git;
        let dir = path.under(&self.worktree.root);

        let is_up_to_date = staged == Some(recorded) && git.find_object(self.target, path)?.as_ref() == Some(recorded);
        if is_up_to_date {
            return Ok(Update::Leave);
        }
        // Whatever the agent has done there may exist nowhere else.
        if read_commit(&dir)?.as_ref() != Some(recorded) || has_own_commit(&dir)? || self.is_edited(path)? {
            return Ok(Update::Leave);
        }

        let entries = git.list_files(self.target, slice::from_ref(path))?;
        let is_on_target = entries
            .iter()
            .any(|entry| entry.path == *path && entry.mode == Mode::Submodule);
        if !is_on_target && self.is_from_target(path, staged)? {
            return Ok(Update::Empty);
        }
        Ok(match staged {
            Some(commit) if commit != recorded => Update::CheckOut(commit),
            _ => Update::Leave,
        })
    }

    /// Empties the submodule if that fails, since its old files would pass for the agent's changes.
    fn check_out_submodule(&self, path: &RepoPath, commit: &ObjectId) -> Result<()> {
        let git = self.worktree.git.without_hooks();
        let update = git.command(["submodule", "--quiet", "update", "--checkout"]);
        if let Err(error) = update.paths([path]).until(&self.team.refs.limit).run() {
            tracing::info!("could not update the submodule {path}: {error}");
        }

        // Only the result counts, because git succeeds even if it skips a submodule that isn't initialized.
        if read_commit(&path.under(&self.worktree.root))?.as_ref() != Some(commit) {
            self.empty_submodule(path)?;
        }
        Ok(())
    }

    fn empty_submodule(&self, path: &RepoPath) -> Result<()> {
        let dir = path.under(&self.worktree.root);
        let emptied = std::fs::remove_dir_all(&dir).and_then(|()| std::fs::create_dir(&dir));
        emptied.map_err(TeamError::io("empty", &dir))
    }

    /// Finds a submodule whose files the agent has changed. A branch can't hold those.
    pub(super) fn find_edited_submodule(&self) -> Result<Option<RepoPath>> {
        for path in self.list_staged_submodules()?.into_keys() {
            if self.is_edited(&path)? {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// Finds a submodule that the agent has edited or moved. Its new commit may only exist in this worktree.
    pub(super) fn find_changed_submodule(&self) -> Result<Option<RepoPath>> {
        for (path, commit) in self.list_staged_submodules()? {
            if !self.is_from_target(&path, Some(&commit))? {
                return Ok(Some(path));
            }
        }
        self.find_edited_submodule()
    }

    fn is_edited(&self, path: &RepoPath) -> Result<bool> {
        let now = Submodule::read(&path.under(&self.worktree.root), &self.team.settings)?;
        Ok(match self.submodules.get(path) {
            Some(before) => !now.changes.is_subset(&before.changes),
            None => !now.changes.is_empty(),
        })
    }

    /// Returns whether a staged entry comes from the target. Otherwise it's the agent's work.
    fn is_from_target(&self, path: &RepoPath, staged: Option<&ObjectId>) -> Result<bool> {
        let find = |commit: &CommitId| self.worktree.git.find_object(commit, path);
        Ok(find(&self.fork()?)?.as_ref() == staged || find(self.target)?.as_ref() == staged)
    }

    fn list_staged_submodules(&self) -> Result<BTreeMap<RepoPath, ObjectId>> {
        // Most projects have none, and needn't start git.
        if self.submodules.is_empty() && !self.worktree.root.join(".gitmodules").exists() {
            return Ok(BTreeMap::new());
        }
        Ok(self.worktree.git.list_submodules()?)
    }
}

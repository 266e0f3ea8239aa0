//! Tells what an agent has done in a submodule from what was there before its first turn.
//!
//! Git can't do that. It doesn't update a submodule when the branch moves, so an old checkout looks like a downgrade.
//! And it reports nothing below a submodule that isn't checked out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use agentcoord::settings::Settings;
use agentcoord_check::{ScratchSettings, is_generated};
use agentcoord_git::{Checkout, CommitId, ObjectId, RepoPath};
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

use super::Job;
use super::branch::Branch;
use crate::error::{Result, TeamError};

/// What was in the directory of a submodule.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Submodule {
    /// The commit that was checked out when the agent's last work was accepted, or else before its first turn.
    commit: Option<ObjectId>,
    /// A digest of each file that differs from that, including in its own submodules.
    changes: BTreeSet<String>,
}

impl Submodule {
    /// Leaves out untracked files that look like the usual output of tools.
    pub(super) fn read(dir: &Path, settings: &Settings) -> Result<Self> {
        let scratch = ScratchSettings::from_settings(settings);
        let is_source = |path: &RepoPath| !is_generated(&scratch, dir, path);
        let Some(Checkout { git, .. }) = Checkout::open(dir) else {
            let files = list_files(dir)?.into_iter().filter(is_source);
            let changes = files.map(|path| digest(dir, &path)).collect();
            return Ok(Self { commit: None, changes });
        };

        let mut status = git.status(&["--untracked-files=all", "--ignore-submodules=all"], &[])?;
        status.retain(|entry| !entry.is_untracked() || is_source(&entry.path));
        let mut changes: BTreeSet<String> = status.iter().map(|entry| digest(dir, &entry.path)).collect();
        for nested in git.list_submodules()?.keys() {
            changes.extend(Self::read(&nested.under(dir), settings)?.changes);
        }

        let commit = read_commit(dir)?;
        Ok(Self { commit, changes })
    }
}

impl Job<'_> {
    /// Records where a turn has left the submodules. Call this once its work is staged, and before the branch moves.
    pub(super) fn record_submodule_commits(&mut self, target: &CommitId) -> Result<()> {
        for path in self.branch(target).list_staged_submodules()?.into_keys() {
            let commit = read_commit(&path.under(&self.worktree.root))?;
            self.record.submodules.entry(path).or_default().commit = commit;
        }
        Ok(())
    }
}

impl Branch<'_> {
    /// Lists the submodules that the branch has moved or removed by catching up, while their checkouts have stayed as
    /// they were. Each comes with a commit that has it right.
    pub(super) fn list_outdated_submodules(&self) -> Result<BTreeMap<RepoPath, CommitId>> {
        let staged = self.list_staged_submodules()?;
        let mut outdated = BTreeMap::new();

        for (path, before) in self.submodules {
            if before.commit.is_some()
                && before.commit.as_ref() != staged.get(path)
                && before.commit == read_commit(&path.under(&self.worktree.root))?
                && let Some(origin) = self.find_origin(path, staged.get(path))?
            {
                outdated.insert(path.clone(), origin);
            }
        }
        Ok(outdated)
    }

    /// Finds a submodule whose files the agent has changed. A branch can't hold those.
    pub(super) fn find_edited_submodule(&self) -> Result<Option<RepoPath>> {
        let staged = self.list_staged_submodules()?.into_keys();
        let untouched = Submodule::default();

        for path in staged.chain(self.list_outdated_submodules()?.into_keys()) {
            let before = self.submodules.get(&path).unwrap_or(&untouched);
            let now = Submodule::read(&path.under(&self.worktree.root), self.settings)?;
            if !now.changes.is_subset(&before.changes) {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// Finds a submodule that the agent has edited or moved. Its new commit may only exist in this worktree.
    pub(super) fn find_changed_submodule(&self) -> Result<Option<RepoPath>> {
        for (path, commit) in self.list_staged_submodules()? {
            if self.find_origin(&path, Some(&commit))?.is_none() {
                return Ok(Some(path));
            }
        }
        self.find_edited_submodule()
    }

    /// Finds the commit of the target that a staged entry comes from. Without one, the entry is the agent's work.
    fn find_origin(&self, path: &RepoPath, staged: Option<&ObjectId>) -> Result<Option<CommitId>> {
        for commit in [self.fork()?, self.target.clone()] {
            if self.worktree.git.find_object(&commit, path)?.as_ref() == staged {
                return Ok(Some(commit));
            }
        }
        Ok(None)
    }

    fn list_staged_submodules(&self) -> Result<BTreeMap<RepoPath, ObjectId>> {
        // Most projects have none, and needn't start git.
        if self.submodules.is_empty() && !self.worktree.root.join(".gitmodules").exists() {
            return Ok(BTreeMap::new());
        }
        Ok(self.worktree.git.list_submodules()?)
    }
}

fn read_commit(dir: &Path) -> Result<Option<ObjectId>> {
    let head = Checkout::open(dir).map_or(Ok(None), |checkout| checkout.git.find_head())?;
    Ok(head.map(|head| ObjectId::parse(head.as_str())).transpose()?)
}

/// A sparse checkout may not have the directory.
fn list_files(dir: &Path) -> Result<Vec<RepoPath>> {
    let mut files = Vec::new();
    let mut pending = Vec::from_iter(dir.exists().then(RepoPath::default));

    while let Some(path) = pending.pop() {
        let place = path.under(dir);
        if place.is_symlink() || !place.is_dir() {
            files.push(path);
            continue;
        }
        for entry in std::fs::read_dir(&place).map_err(TeamError::io("read", &place))? {
            let name = entry.map_err(TeamError::io("read", &place))?.file_name();
            pending.push(path.join(name.as_encoded_bytes()));
        }
    }
    Ok(files)
}

fn digest(dir: &Path, path: &RepoPath) -> String {
    // A file that has been deleted has no content.
    let content = std::fs::read(path.under(dir)).unwrap_or_default();
    short_digest([path.as_bytes(), &content])
}

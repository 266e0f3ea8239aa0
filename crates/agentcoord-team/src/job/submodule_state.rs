//! Reads what's in the directory of a submodule, whether or not it's checked out.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::settings::Settings;
use agentcoord_check::{ScratchSettings, is_generated};
use agentcoord_git::{Checkout, ObjectId, RepoPath};
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

use crate::error::{Result, TeamError};

/// What was in the directory of a submodule.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Submodule {
    /// The commit that was checked out when the agent's last work was accepted, or else before its first turn.
    pub(super) commit: Option<ObjectId>,
    /// A digest of each file that differs from that, and of the files and commits in its own submodules.
    pub(super) changes: BTreeSet<String>,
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
        for path in git.list_submodules()?.keys() {
            let nested = Self::read(&path.under(dir), settings)?;
            changes.extend(nested.changes);
            if let Some(commit) = nested.commit
                && has_own_commit(&path.under(dir))?
            {
                changes.insert(commit.to_string());
            }
        }

        let commit = read_commit(dir)?;
        Ok(Self { commit, changes })
    }
}

pub(super) fn read_commit(dir: &Path) -> Result<Option<ObjectId>> {
    let head = Checkout::open(dir).map_or(Ok(None), |checkout| checkout.git.find_head())?;
    Ok(head.map(|head| ObjectId::parse(head.as_str())).transpose()?)
}

/// Returns whether the commit that's checked out was made there.
pub(super) fn has_own_commit(dir: &Path) -> Result<bool> {
    let moves = Checkout::open(dir).map_or(Ok(Vec::new()), |checkout| checkout.git.reflog("HEAD"))?;
    Ok(moves.first().is_some_and(|(_, action)| action.starts_with("commit")))
}

/// A sparse checkout may not have the directory.
fn list_files(dir: &Path) -> Result<Vec<RepoPath>> {
    let mut files = Vec::new();
    if !dir.exists() {
        return Ok(files);
    }

    // The paths are relative to `dir`, so the empty one stands for `dir` itself.
    let mut pending = vec![RepoPath::default()];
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

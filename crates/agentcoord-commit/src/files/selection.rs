//! Finds the files that an agent has changed.

use std::path::Path;

use agentcoord::Spelling;
use agentcoord::core::lock::LockPath;
use agentcoord_caller::{Invocation, LockOwner};
use agentcoord_git::{Checkout, RepoPath, TreeId};

use super::agent_locks::AgentLocks;
use super::path_map::PathMapper;
use crate::error::{CommitError, NoChanges, Result};

/// The changed files that an agent wants to commit or check. There's always at least one.
#[derive(Debug)]
pub struct Selection {
    checkout: Checkout,
    mapper: PathMapper,
    files: Vec<RepoPath>,
}

impl Selection {
    /// Selects the changed files among those that `owner` has locked.
    pub async fn from_locks(checkout: Checkout, invocation: &Invocation, owner: Option<&LockOwner>) -> Result<Self> {
        let Some(owner) = owner else {
            return Err(CommitError::NoChanges(NoChanges::InLockedFiles));
        };

        let mapper = PathMapper::new(&invocation.settings().root, &checkout.root);
        let mut locked = AgentLocks::new(invocation, owner).file_paths().await?;

        // A file may have been created under another spelling than its lock has, and git only matches exact names.
        let spelling = Spelling::of(&invocation.settings().root);
        let ambiguous = locked.iter().filter(|path| spelling.is_ambiguous(path));
        let stored: Vec<String> = ambiguous.filter_map(|path| spelling.on_disk(path.as_str())).collect();
        locked.extend(stored.iter().flat_map(|path| LockPath::parse(path)));

        let paths: Vec<RepoPath> = locked.iter().filter_map(|path| mapper.to_repo_path(path)).collect();

        Self::find_changed(checkout, mapper, &paths)?.ok_or(CommitError::NoChanges(NoChanges::InLockedFiles))
    }

    /// Selects the changed files among `paths`, which are relative to the workspace and may be directories.
    pub fn from_paths(checkout: Checkout, workspace_root: &Path, paths: &[LockPath]) -> Result<Self> {
        let mapper = PathMapper::new(workspace_root, &checkout.root);
        let paths: Vec<RepoPath> = paths
            .iter()
            .map(|path| mapper.require_repo_path(path))
            .collect::<Result<_>>()?;

        let root = checkout.root.clone();
        if let Some(selection) = Self::find_changed(checkout, mapper, &paths)? {
            return Ok(selection);
        }

        // Deleting a tracked file counts as a change, so git doesn't know these either.
        let is_missing = |path: &&RepoPath| path.under(&root).symlink_metadata().is_err();
        let missing: Vec<RepoPath> = paths.iter().filter(is_missing).cloned().collect();

        Err(CommitError::NoChanges(if missing.is_empty() {
            NoChanges::InNamedFiles(paths)
        } else {
            NoChanges::Missing(missing)
        }))
    }

    /// Returns `None` if nothing among `paths` has changed, and fails if that may be because git ignores their changes.
    fn find_changed(checkout: Checkout, mapper: PathMapper, paths: &[RepoPath]) -> Result<Option<Self>> {
        // Without any path, git would list the other agents' files too.
        if paths.is_empty() {
            return Ok(None);
        }

        let files = checkout.git.uncommitted_files(paths)?;
        if !files.is_empty() {
            return Ok(Some(Self {
                checkout,
                mapper,
                files,
            }));
        }

        let hidden = checkout.hidden_paths(paths)?;
        if hidden.is_empty() {
            Ok(None)
        } else {
            Err(CommitError::NoChanges(NoChanges::Ignored(hidden)))
        }
    }

    /// The checkout that the files are in.
    pub fn checkout(&self) -> &Checkout {
        &self.checkout
    }

    /// The changed, deleted and new files.
    pub fn files(&self) -> &[RepoPath] {
        &self.files
    }

    /// Names files of the checkout relative to the workspace, as locks do.
    pub fn to_workspace_paths(&self, files: &[RepoPath]) -> Vec<String> {
        self.mapper.to_workspace_paths(files)
    }

    /// Stores the tree that a commit of these files would have right now.
    pub(crate) fn write_tree(&self) -> Result<TreeId> {
        Ok(self.checkout.tree_with(&self.files)?)
    }
}

//! Translates between the names that locks and git have for a file. Locks name it from the root of the workspace, and git
//! from that of the checkout. They differ in a submodule.

use std::path::Path;

use agentcoord::core::lock::LockPath;
use agentcoord_git::RepoPath;

use crate::error::CliError;

/// The place of a checkout in its workspace.
pub(super) struct Place {
    /// The directory of the submodule, with `/` at its end; else empty.
    below: String,
}

impl Place {
    pub(super) fn of(workspace: &Path, checkout: &Path) -> Self {
        let below = checkout
            .strip_prefix(workspace)
            .map(|below| below.to_string_lossy().into_owned());
        Self {
            below: below
                .ok()
                .filter(|below| !below.is_empty())
                .map_or_else(String::new, |below| below + "/"),
        }
    }

    /// Returns a locked path as git names it; none outside of the checkout.
    pub(super) fn file(&self, path: &LockPath) -> Option<RepoPath> {
        let path = path.as_str();
        let is_around = path.ends_with('/') && self.below.starts_with(path);
        if is_around {
            Some(RepoPath::default())
        } else {
            path.strip_prefix(&self.below).map(RepoPath::new)
        }
    }

    pub(super) fn paths(&self, files: &[RepoPath]) -> Vec<String> {
        files.iter().map(|file| format!("{}{file}", self.below)).collect()
    }

    /// Returns a path of the command line as git names it.
    ///
    /// # Errors
    /// `INVALID` outside of the checkout.
    pub(super) fn named(&self, path: &LockPath) -> Result<RepoPath, CliError> {
        let below = &self.below;
        let why = || format!("path is `{path}`, which is not in the submodule {below}; commit it in its own directory");
        self.file(path).ok_or_else(|| CliError::invalid(why()))
    }
}

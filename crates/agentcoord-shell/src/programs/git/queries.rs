//! Asks git for the facts that a command line doesn't show.
//!
//! A failed query counts as finding nothing. It usually means that there's no such repository or stash entry, in which
//! case the command itself will fail too.

use std::path::{Path, PathBuf};

use agentcoord_git::{Git, GitError};

/// Lists the tracked files that match a pathspec, including deleted ones.
pub(super) fn tracked_files(dir: &Path, pathspec: &str) -> Vec<String> {
    let files = Git::at(dir)
        .match_tracked_files(pathspec)
        .unwrap_or_else(log_and_default);
    files.iter().map(ToString::to_string).collect()
}

/// Lists the files that applying a stash entry would write.
pub(super) fn stashed_files(dir: &Path, index: usize) -> Vec<PathBuf> {
    let git = Git::at(dir);
    let root = git.toplevel().unwrap_or_else(|_| dir.to_owned());

    let files = git.stashed_paths(index).unwrap_or_else(log_and_default);
    files.iter().map(|file| file.under(&root)).collect()
}

pub(super) fn is_setting_enabled(dir: &Path, setting: &str) -> bool {
    Git::at(dir).is_enabled(setting).unwrap_or_else(log_and_default)
}

fn log_and_default<T: Default>(error: GitError) -> T {
    tracing::debug!(%error, "predicting a git command without querying its repository");
    T::default()
}

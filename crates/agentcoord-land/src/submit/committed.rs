//! Makes sure that a worktree has no changes that a landing would leave behind.

use agentcoord_git::{Checkout, RepoPath};

use crate::error::{LandError, Result};
use crate::submission::Options;

/// Fails if anything is uncommitted, since the check wouldn't see it.
pub(super) fn ensure_committed(checkout: &Checkout, options: &Options) -> Result<()> {
    let mut paths = Vec::new();
    let mut has_untracked = false;
    let scope: &[&str] = if options.leaves_untracked {
        &["--ignore-submodules=all", "--untracked-files=no"]
    } else {
        &["--ignore-submodules=none"]
    };

    for entry in checkout.git.status(scope, &[])? {
        if entry.is_unstaged() && is_outdated_submodule(checkout, &entry.path)? {
            continue;
        }
        has_untracked |= entry.is_untracked();
        paths.push(entry.path);
    }
    if paths.is_empty() {
        Ok(())
    } else {
        Err(LandError::Uncommitted { paths, has_untracked })
    }
}

/// Returns whether a path is a clean submodule that's still at a commit from the branch's past. Git doesn't update
/// submodules when a branch moves, and committing that "change" would undo someone's upgrade.
fn is_outdated_submodule(checkout: &Checkout, path: &RepoPath) -> Result<bool> {
    let Some(submodule) = Checkout::open(&path.under(&checkout.root)) else {
        return Ok(false);
    };
    let Some(head) = submodule.git.find_commit("HEAD")? else {
        return Ok(false);
    };
    if !submodule.git.status(&["--ignore-submodules=all"], &[])?.is_empty() {
        return Ok(false);
    }

    let search = [
        "log",
        "-1",
        "--format=%H",
        "--no-patch",
        "--no-follow",
        "--ignore-submodules=none",
        "HEAD",
    ];
    let search = checkout.git.command(search).arg(format!("--find-object={head}"));
    let commit_with_that_version = search.paths([path]).text()?;
    Ok(!commit_with_that_version.is_empty())
}

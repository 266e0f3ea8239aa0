//! Finds the files in a checkout that writing some paths would destroy.

use std::collections::BTreeSet;

use agentcoord_git::{Checkout, CommitId, Mode, RepoPath};

use crate::error::Result;

/// Lists the ignored files and the submodules in the way of `commit`. Most git commands overwrite those without asking,
/// although git has no copy.
pub(crate) fn find_unversioned_in_the_way(
    checkout: &Checkout,
    written: &[RepoPath],
    commit: &CommitId,
) -> Result<Vec<RepoPath>> {
    if written.is_empty() {
        return Ok(Vec::new());
    }
    let ignored = overlapping(checkout, checkout.git.ignored_paths()?, written);
    Ok([ignored, find_replaced_submodules(checkout, written, commit)?].concat())
}

/// Lists the populated submodules that `commit` replaces with a file or a link. Git deletes those without asking, along
/// with any work inside.
pub(super) fn find_replaced_submodules(
    checkout: &Checkout,
    written: &[RepoPath],
    commit: &CommitId,
) -> Result<Vec<RepoPath>> {
    let is_populated = |path: &&RepoPath| {
        let dir = path.under(&checkout.root);
        !dir.is_symlink() && dir.join(".git").exists()
    };
    let mut submodules: Vec<RepoPath> = written.iter().filter(is_populated).cloned().collect();

    if !submodules.is_empty() {
        let files = checkout.git.list_tree(commit)?;
        submodules.retain(|path| {
            files
                .iter()
                .any(|file| file.mode != Mode::Submodule && path.starts_with(&file.path))
        });
    }
    Ok(submodules)
}

/// Lists everything in the way that isn't committed.
pub(crate) fn find_uncommitted_in_the_way(checkout: &Checkout, written: &[RepoPath]) -> Result<Vec<RepoPath>> {
    let status = checkout
        .git
        .status(&["--ignored=matching", "--ignore-submodules=none"], &[])?;
    let mut uncommitted: Vec<RepoPath> = status.into_iter().map(|entry| entry.path).collect();

    let overlooked = checkout.git.overlooked_paths(&[])?.into_iter();
    uncommitted.extend(overlooked.filter(|path| path.under(&checkout.root).symlink_metadata().is_ok()));
    Ok(overlapping(checkout, uncommitted, written))
}

/// Lists the `written` paths that would replace something `present`, sorted and without duplicates.
fn overlapping(checkout: &Checkout, present: Vec<RepoPath>, written: &[RepoPath]) -> Vec<RepoPath> {
    let present: BTreeSet<RepoPath> = present.into_iter().collect();
    let enclosing_dirs: BTreeSet<RepoPath> = present.iter().flat_map(RepoPath::parents).collect();

    let is_in_the_way = |path: &&RepoPath| {
        if present.contains(path) {
            return true;
        }
        if enclosing_dirs.contains(path) {
            // Writing the file `a` would replace the directory that has `a/b`, unless `a` is a submodule.
            return !path.under(&checkout.root).join(".git").exists();
        }

        // Git lists an untracked or ignored directory as one entry. Adding a new file to it destroys nothing.
        let is_inside_present = path.parents().any(|dir| present.contains(&dir));
        is_inside_present && is_occupied(checkout, path)
    };
    let paths: BTreeSet<RepoPath> = written.iter().filter(is_in_the_way).cloned().collect();
    paths.into_iter().collect()
}

/// Returns whether something exists at `path`, or one of the directories that it needs is a file or a link.
fn is_occupied(checkout: &Checkout, path: &RepoPath) -> bool {
    let inspect = |path: &RepoPath| path.under(&checkout.root).symlink_metadata();
    inspect(path).is_ok()
        || path
            .parents()
            .any(|dir| inspect(&dir).is_ok_and(|found| !found.is_dir()))
}

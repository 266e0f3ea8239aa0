//! Finds the ignored files that `.worktreeinclude` asks to have in every worktree, such as `.env`.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord_git::{Checkout, RepoPath};

use super::ignored::{IgnoredEntry, Treatment, is_dependency};
use crate::error::Result;

const INCLUDE_FILE: &str = ".worktreeinclude";

/// Lists the ignored files of a checkout that `.worktreeinclude` names, preferring the scratch worktree's version of
/// that file.
pub(super) fn list_included(checkout: &Checkout, scratch: &Path) -> Result<Vec<IgnoredEntry>> {
    let candidates = [scratch.join(INCLUDE_FILE), checkout.root.join(INCLUDE_FILE)];
    let Some(file) = candidates.into_iter().find(|file| file.is_file()) else {
        return Ok(Vec::new());
    };

    let listing = checkout
        .git
        .command(["ls-files", "--others", "--ignored", "-z", "--exclude-from"]);
    let named = listing.arg(&file).list_paths()?;
    // Git has just read the file, so this only fails if it isn't UTF-8. We then assume that none of its patterns are
    // meant for files inside dependencies.
    let patterns = std::fs::read_to_string(&file).unwrap_or_default();
    let ignored: BTreeSet<RepoPath> = checkout.git.ignored_paths()?.into_iter().collect();

    let mut entries = Vec::new();
    for path in named {
        if !is_ignored(&ignored, &path) {
            continue;
        }

        // A pattern such as `.env` also matches inside dependencies, and part of an installation is worse than none.
        let is_accidental = path
            .parents()
            .any(|dir| is_installation(checkout, &ignored, &dir) && !reaches_into(&patterns, &dir));
        if is_accidental {
            continue;
        }

        // Git lists a nested checkout as a directory.
        let source = path.under(&checkout.root);
        if source.is_file() {
            entries.push(IgnoredEntry {
                path,
                source,
                treatment: Treatment::Copy,
            });
        }
    }
    Ok(entries)
}

fn is_ignored(ignored: &BTreeSet<RepoPath>, path: &RepoPath) -> bool {
    ignored.contains(path) || path.parents().any(|dir| ignored.contains(&dir))
}

/// Returns whether a directory has dependencies that git ignores.
fn is_installation(checkout: &Checkout, ignored: &BTreeSet<RepoPath>, dir: &RepoPath) -> bool {
    // A virtual environment ignores itself, with a `.gitignore` of its own.
    let is_hidden_from_git = is_ignored(ignored, dir) || ignored.contains(&dir.join(".gitignore"));
    is_hidden_from_git && is_dependency(dir, &dir.under(&checkout.root))
}

/// Returns whether a pattern names both a directory and something in it, as `vendor/keys.pem` does, but `vendor/*`
/// doesn't.
fn reaches_into(patterns: &str, dir: &RepoPath) -> bool {
    let prefix = format!("{}/", dir.file_name());
    patterns
        .lines()
        .filter_map(|line| line.split_once(&prefix))
        .any(|(_, inside)| !inside.trim().trim_matches(['*', '/']).is_empty())
}

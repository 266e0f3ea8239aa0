//! Finds the checkouts inside a directory that a command is about to remove.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_system::files::has_dot_git;

/// How many directories are searched for one command. That's enough for a folder of projects, and keeps
/// `rm -r node_modules` quick.
const MAX_SEARCHED_DIRS: usize = 500;

/// Lists the roots of the checkouts in or below `dirs`, searching the shallowest directories first.
pub(super) fn search_for_checkouts(dirs: &[PathBuf]) -> Vec<PathBuf> {
    let mut pending: VecDeque<PathBuf> = dirs.iter().cloned().collect();
    let mut roots = Vec::new();

    for _ in 0..MAX_SEARCHED_DIRS {
        let Some(dir) = pending.pop_front() else { break };

        if is_checkout(&dir) {
            roots.push(dir.clone());
        }
        if pending.len() < MAX_SEARCHED_DIRS {
            pending.extend(list_subdirectories(&dir));
        }
    }
    roots
}

fn is_checkout(dir: &Path) -> bool {
    has_dot_git(dir) || dir.join(".jj").exists()
}

/// Doesn't follow links, because removing a directory doesn't either.
fn list_subdirectories(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    // A command can't remove what's in a directory that can't be read.
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();

    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.file_name() != ".git")
        .map(|entry| entry.path())
}

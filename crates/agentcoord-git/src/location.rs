//! Finds a checkout and its git directories without starting git, for hooks that have no time for a process.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_system::files::{has_dot_git, path_of};

/// Finds the root of the innermost checkout or submodule that contains `path`, which needn't exist.
pub fn find_root(path: &Path) -> Option<&Path> {
    path.ancestors().find(|directory| has_dot_git(directory))
}

/// Returns the git directory that only the checkout at `root` uses.
pub fn git_dir_of(root: &Path) -> PathBuf {
    // In a linked worktree or a submodule, `.git` is a file that names the directory.
    let dot_git = root.join(".git");
    if dot_git.is_dir() {
        return dot_git;
    }
    read_link_file(&dot_git, b"gitdir:").unwrap_or(dot_git)
}

/// Returns the git directory that the checkout at `root` shares with the repository's other worktrees.
pub fn common_dir_of(root: &Path) -> PathBuf {
    let git_dir = git_dir_of(root);
    read_link_file(&git_dir.join("commondir"), b"").unwrap_or(git_dir)
}

/// Reads a file that holds a path after `prefix`. The path may be relative to the file's directory.
fn read_link_file(file: &Path, prefix: &[u8]) -> Option<PathBuf> {
    let content = fs::read(file).ok()?;
    Some(file.parent()?.join(path_of(content.strip_prefix(prefix)?.trim_ascii())))
}

//! Opening and identifying files, and controlling who can access them.

use std::path::{Component, Path, PathBuf};

pub use crate::system::files::*;

/// Returns whether a directory has a `.git` that's a link file or a repository. Some sandboxes leave an empty one behind.
#[doc(hidden)]
#[must_use]
pub fn has_dot_git(dir: &Path) -> bool {
    let dot_git = dir.join(".git");
    dot_git
        .metadata()
        .is_ok_and(|metadata| !metadata.is_dir() || dot_git.join("HEAD").symlink_metadata().is_ok())
}

/// Resolves `.` and `..` without looking at the disk.
#[must_use]
pub fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            normal.pop();
        } else {
            normal.push(component);
        }
    }
    normal
}

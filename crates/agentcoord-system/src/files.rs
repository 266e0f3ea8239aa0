//! Opening and identifying files, and controlling who can access them.

use std::fs::{File, OpenOptions};
use std::io::{Error, Result};
use std::path::Path;

pub use crate::system::files::*;

/// An alias for [`open_no_follow`].
#[deprecated(note = "renamed to `open_no_follow`")]
pub fn open_itself(options: &mut OpenOptions, path: &Path) -> Result<File> {
    open_no_follow(options, path)
}

/// An alias for [`open_following_links`].
#[deprecated(note = "renamed to `open_following_links`")]
pub fn open_followed(options: &mut OpenOptions, path: &Path) -> Result<File> {
    open_following_links(options, path)
}

/// An alias for [`is_symlink_error`].
#[deprecated(note = "renamed to `is_symlink_error`")]
#[must_use]
pub fn is_link_refused(error: &Error) -> bool {
    is_symlink_error(error)
}

/// Returns whether a directory has a `.git` that's a link file or a repository. Some sandboxes leave an empty one behind.
#[doc(hidden)]
#[must_use]
pub fn has_dot_git(dir: &Path) -> bool {
    let dot_git = dir.join(".git");
    dot_git
        .metadata()
        .is_ok_and(|metadata| !metadata.is_dir() || dot_git.join("HEAD").symlink_metadata().is_ok())
}

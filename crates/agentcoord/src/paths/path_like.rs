//! The ways to name a file that you want to lock.

use std::path::{Path, PathBuf};

use agentcoord_core::{Error, Result};

/// A string or a path. `Kind` is inferred, and only exists to keep the implementations from overlapping.
pub trait PathLike<Kind> {
    /// Converts this to a path, without normalizing it.
    fn into_path(self) -> PathBuf;
}

impl<T: Into<String>> PathLike<String> for T {
    fn into_path(self) -> PathBuf {
        self.into().into()
    }
}

impl PathLike<PathBuf> for PathBuf {
    fn into_path(self) -> PathBuf {
        self
    }
}

impl PathLike<PathBuf> for &PathBuf {
    fn into_path(self) -> PathBuf {
        self.clone()
    }
}

impl PathLike<PathBuf> for &Path {
    fn into_path(self) -> PathBuf {
        self.to_owned()
    }
}

/// Converts paths to text. A lossy conversion could give two files the same name, so that's an error.
pub(crate) fn paths_to_strings(paths: &[PathBuf]) -> Result<Vec<String>> {
    let to_string = |path: &PathBuf| {
        let invalid = || Error::invalid("path", path.to_string_lossy(), "a path that is valid UTF-8");
        path.to_str().map(str::to_owned).ok_or_else(invalid)
    };
    paths.iter().map(to_string).collect()
}

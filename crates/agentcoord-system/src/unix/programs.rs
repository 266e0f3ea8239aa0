//! How programs are named and found.

use std::path::{Path, PathBuf};

/// Whether the default shell is PowerShell. If not, it's compatible with `sh`.
pub const USES_POWERSHELL: bool = false;

/// Returns the name of the program that a command word runs.
#[must_use]
pub fn name(word: &str) -> String {
    word.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the path of a program, if it's in `directory`.
#[must_use]
pub fn within(directory: &Path, name: &str) -> Option<PathBuf> {
    Some(directory.join(name)).filter(|file| file.is_file())
}

/// Returns the path to spawn for a program. That's just its name, since the system searches `PATH` itself.
#[must_use]
pub fn startable(name: &str, _: &[PathBuf]) -> PathBuf {
    name.into()
}

/// Converts a path as written in `sh` to a native path.
#[must_use]
pub fn path_in_sh(word: &str) -> PathBuf {
    word.into()
}

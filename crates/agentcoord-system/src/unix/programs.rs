//! How programs are named and found.

use std::path::{Path, PathBuf};

/// Whether the usual shell is PowerShell. Otherwise it is one that understands `sh`.
pub const USES_POWERSHELL: bool = false;

/// Returns the name of the program that a word of a command line starts.
#[must_use]
pub fn name(word: &str) -> String {
    word.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the file of a program, if a directory has it.
#[must_use]
pub fn within(directory: &Path, name: &str) -> Option<PathBuf> {
    Some(directory.join(name)).filter(|file| file.is_file())
}

/// Returns what starts a program. The system itself searches the directories of `PATH`.
#[must_use]
pub fn startable(name: &str, _: &[PathBuf]) -> PathBuf {
    name.into()
}

/// Returns the path that a word of `sh` means.
#[must_use]
pub fn path_in_sh(word: &str) -> PathBuf {
    word.into()
}

//! Files that only the user may read.

use std::fs::{File, OpenOptions};
use std::io::{Result, Write};
use std::path::Path;

use agentcoord_system::files;

/// Adds a line to a file. Creates the file and its directory if needed.
///
/// # Errors
/// When it cannot be written.
pub(super) fn append(path: &Path, line: &str) -> Result<()> {
    writeln!(open(path, OpenOptions::new().append(true))?, "{line}")
}

/// Replaces the text of a file. Creates the file and its directory if needed.
///
/// # Errors
/// When it cannot be written.
pub(crate) fn replace(path: &Path, text: &str) -> Result<()> {
    open(path, OpenOptions::new().write(true).truncate(true))?.write_all(text.as_bytes())
}

fn open(path: &Path, options: &mut OpenOptions) -> Result<File> {
    files::create_private_directories(path.parent().unwrap_or(path))?;
    files::open_followed(options.create(true), path)
}

//! Writes files that only the current user may read.

use std::fs::{File, OpenOptions};
use std::io::{Result, Write};
use std::path::Path;

use agentcoord_system::files;

/// Appends a line, creating the file and its directory if needed.
pub fn append_line(path: &Path, line: &str) -> Result<()> {
    writeln!(open(path, OpenOptions::new().append(true))?, "{line}")
}

/// Replaces a file's contents, creating the file and its directory if needed.
pub fn write(path: &Path, text: &str) -> Result<()> {
    open(path, OpenOptions::new().write(true).truncate(true))?.write_all(text.as_bytes())
}

fn open(path: &Path, options: &mut OpenOptions) -> Result<File> {
    files::create_private_directories(path.parent().unwrap_or(path))?;
    files::open_following_links(options.create(true), path)
}

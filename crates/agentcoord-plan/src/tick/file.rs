//! Replaces a user's file atomically, keeping its mode, its owner and any symlinks to it.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use agentcoord_system::files;

/// Replaces the file's content with `new`, unless it's no longer `old`. Returns whether it was replaced.
pub fn replace_content(path: &Path, old: &[u8], new: &[u8]) -> io::Result<bool> {
    let target = files::real(path)?;

    // A rename would succeed even if we aren't allowed to write to the file.
    let metadata = OpenOptions::new().write(true).open(&target)?.metadata()?;
    if metadata.permissions().readonly() {
        return Err(io::Error::new(ErrorKind::PermissionDenied, "the file is read-only"));
    }

    let directory = target.parent().unwrap_or(&target);
    let mut draft = tempfile::Builder::new().prefix(".agentcoord-").tempfile_in(directory)?;
    draft.write_all(new)?;

    // Only root can give a file away. For anyone else, it becomes theirs, as it would with most editors.
    if let Err(error) = files::give(draft.path(), &metadata) {
        tracing::debug!(%error, "could not keep the plan's owner");
    }
    draft.as_file().set_permissions(metadata.permissions())?;
    draft.as_file().sync_all()?;

    // Editors don't take locks, so check as late as possible that nobody has saved the file in the meantime.
    if fs::read(&target)? != old {
        return Ok(false);
    }
    draft.persist(&target)?;
    Ok(true)
}

//! Deletes a namespace from disk. Its directory is renamed first, so that no process sees it half deleted.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};
use agentcoord_system::files::{replace, sync_directory};

use crate::error::Fault;
use crate::failover::mode::ModeLock;
use crate::layout;
use crate::open;

/// Deletes the namespace that `lock` belongs to, and everything in it. Processes that have it open will get errors from
/// then on. `is_sqlite_active` says whether SQLite is the active backend, in which case a live session prevents the
/// deletion.
///
/// # Errors
/// `Refused` if the namespace has a live session. `Unavailable` on I/O errors, which may leave files behind under
/// another name for the next purge to delete.
pub fn purge(lock: &ModeLock, is_sqlite_active: bool) -> Result<()> {
    let namespace = lock.namespace();

    // Block writers until the directory has been renamed. The next writer will then find that it's gone.
    let write_guard = namespace.database().lock_writes()?;

    let sessions = if is_sqlite_active {
        namespace.database().reader()?.state()?.counts.sessions
    } else {
        0
    };
    if sessions > 0 {
        let reason = format!(
            "namespace {} still has {sessions} live session(s); close them first",
            namespace.name()
        );
        return Err(Error::Refused {
            policy: "sessions_live",
            reason,
        });
    }

    rename_and_delete(namespace.directory(), write_guard)
}

/// Deletes the directory of a namespace that this process has closed. This is for Windows, which refuses to move a
/// directory that has open files, so no lock is needed.
///
/// # Errors
/// `Unavailable` if another process has the namespace open, and otherwise the same as [`purge`].
pub fn purge_closed(dir: &Path) -> Result<()> {
    rename_and_delete(dir, ())
}

/// `guard` keeps writers out until the directory has been renamed.
fn rename_and_delete(dir: &Path, guard: impl Sized) -> Result<()> {
    let parent = dir.parent().unwrap_or(dir);
    let purged = layout::purged_dir(dir, &Id::random());
    replace(dir, &purged).map_err(Fault::io("move", dir))?;
    drop(guard);

    // Sync before deleting anything, so that a power failure can't leave a half-deleted directory under the old name.
    sync_directory(parent).map_err(Fault::io("write", parent))?;
    delete(&purged)?;

    // Clean up after interrupted purges.
    for path in open::list_directory(parent)? {
        if layout::is_purged(&path) {
            delete(&path)?;
        }
    }
    Ok(())
}

fn delete(dir: &Path) -> Result<()> {
    match fs::remove_dir_all(dir) {
        // If it's not found, another purge has already deleted it.
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Fault::io("delete", dir)(e).into()),
        _ => Ok(()),
    }
}

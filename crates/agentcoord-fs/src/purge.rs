//! Deletes a namespace from the disk. Its directory is renamed first, so that no process finds a part of it.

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

/// Deletes the namespace of a mode lock with everything in it. Processes that have it open get an error from then on.
/// `serves` says whether its files serve; then a live session prevents the deletion.
///
/// # Errors
/// `Refused` while a session lives in it; `Unavailable` on I/O errors. Files may be left then under another name, and
/// the next purge deletes them.
pub fn purge(lock: &ModeLock, serves: bool) -> Result<()> {
    let namespace = lock.namespace();
    // No process can write until the directory is renamed; the next writer then finds that it is gone.
    let turn = namespace.database().turn()?;
    let sessions = if serves {
        namespace.database().reader()?.state()?.counts.sessions
    } else {
        0
    };
    if sessions > 0 {
        let reason = format!(
            "namespace {} has {sessions} live sessions; end them first",
            namespace.name()
        );
        return Err(Error::Refused {
            policy: "sessions_live",
            reason,
        });
    }
    remove(namespace.directory(), turn)
}

/// Deletes the directory of a namespace that this process has closed. It is for Windows, which moves no directory with
/// an open file, and so needs no lock.
///
/// # Errors
/// `Unavailable` while another process has the namespace open, and as [`purge`].
pub fn purge_closed(dir: &Path) -> Result<()> {
    remove(dir, ())
}

/// `guard` keeps writers out until the directory has lost its name.
fn remove(dir: &Path, guard: impl Sized) -> Result<()> {
    let all = dir.parent().unwrap_or(dir);
    let purged = layout::purged(dir, &Id::random());
    replace(dir, &purged).map_err(Fault::io("move", dir))?;
    drop(guard);
    // Before anything is deleted: after a power cut, the old name must not lead to a part of the files.
    sync_directory(all).map_err(Fault::io("write", all))?;
    delete(&purged)?;
    // Leftovers of purges that were interrupted.
    open::entries(all)?
        .iter()
        .filter(|path| layout::is_purged(path))
        .try_for_each(|left| delete(left))
}

fn delete(dir: &Path) -> Result<()> {
    match fs::remove_dir_all(dir) {
        // Another purge has deleted it.
        Err(e) if e.kind() != ErrorKind::NotFound => Err(Fault::io("delete", dir)(e).into()),
        _ => Ok(()),
    }
}

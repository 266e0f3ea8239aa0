//! File locks. A lock is released when its file is closed, so it never outlives its process.

use std::fs::TryLockError;
use std::io;
use std::path::Path;

use agentcoord_system::locks::{self, LockFile};

use crate::error::Fault;
use crate::open;

/// Opens a file, creating it if necessary, and waits for an exclusive lock on it.
pub(crate) fn lock(path: &Path) -> Result<LockFile, Fault> {
    wait_for_lock(open::lock_file(path)?, path, locks::lock)
}

pub(crate) fn lock_directory(path: &Path) -> Result<LockFile, Fault> {
    wait_for_lock(open::directory_lock(path)?, path, locks::lock)
}

/// Waits for a shared lock on a file.
pub(crate) fn lock_shared(path: &Path) -> Result<LockFile, Fault> {
    wait_for_lock(open::lock_file(path)?, path, locks::lock_shared)
}

/// Like [`lock_shared`], but returns `None` instead of creating a missing file.
pub(crate) fn lock_existing_shared(path: &Path) -> Result<Option<LockFile>, Fault> {
    open::existing_lock_file(path)?
        .map(|file| wait_for_lock(file, path, locks::lock_shared))
        .transpose()
}

/// Locks a file, or returns `None` if another process has it locked.
pub(crate) fn try_lock(path: &Path) -> Result<Option<LockFile>, Fault> {
    let file = open::lock_file(path)?;
    match locks::try_lock(&file) {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(Fault::io("lock", path)(error)),
    }
}

/// Returns whether a process has a file locked, or `None` if the file is missing or unreadable.
pub(crate) fn is_locked(path: &Path) -> Option<bool> {
    match locks::try_lock_shared(&open::existing_lock_file(path).ok()??) {
        Ok(()) => Some(false),
        Err(TryLockError::WouldBlock) => Some(true),
        Err(TryLockError::Error(_)) => None,
    }
}

fn wait_for_lock(file: LockFile, path: &Path, lock: fn(&LockFile) -> io::Result<()>) -> Result<LockFile, Fault> {
    retry_on_interrupt(|| lock(&file)).map_err(Fault::io("lock", path))?;
    Ok(file)
}

/// Retries a wait that was interrupted by a signal.
pub(super) fn retry_on_interrupt(wait: impl Fn() -> io::Result<()>) -> io::Result<()> {
    loop {
        match wait() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

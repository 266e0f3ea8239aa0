//! Locks on files. A lock ends when its file is closed, and so with its process.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use agentcoord_system::locks;

use crate::error::Fault;
use crate::open;

/// Opens a file, and waits until it is locked. Creates the file when it does not exist.
pub(crate) fn lock(path: &Path) -> Result<File, Fault> {
    wait(open::file(path)?, path, locks::lock)
}

pub(crate) fn lock_directory(path: &Path) -> Result<File, Fault> {
    wait(open::directory_lock(path)?, path, locks::lock)
}

/// Waits until a file is locked together with others that share its lock.
pub(crate) fn share(path: &Path) -> Result<File, Fault> {
    wait(open::file(path)?, path, locks::lock_shared)
}

/// Does the same as [`share`], but creates no file; returns none when it does not exist.
pub(crate) fn share_existing(path: &Path) -> Result<Option<File>, Fault> {
    open::existing(path)?
        .map(|file| wait(file, path, locks::lock_shared))
        .transpose()
}

/// Locks a file; returns none when another process has locked it.
pub(crate) fn lock_if_free(path: &Path) -> Result<Option<File>, Fault> {
    let file = open::file(path)?;
    match locks::try_lock(&file) {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(Fault::io("lock", path)(error)),
    }
}

/// Returns whether a process has locked a file; none when the file does not exist or cannot be read.
pub(crate) fn is_locked(path: &Path) -> Option<bool> {
    match locks::try_lock_shared(&open::existing(path).ok()??) {
        Ok(()) => Some(false),
        Err(TryLockError::WouldBlock) => Some(true),
        Err(TryLockError::Error(_)) => None,
    }
}

fn wait(file: File, path: &Path, lock: fn(&File) -> io::Result<()>) -> Result<File, Fault> {
    uninterrupted(|| lock(&file)).map_err(Fault::io("lock", path))?;
    Ok(file)
}

/// Repeats a wait that a signal has interrupted.
pub(super) fn uninterrupted(wait: impl Fn() -> io::Result<()>) -> io::Result<()> {
    loop {
        match wait() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            done => return done,
        }
    }
}

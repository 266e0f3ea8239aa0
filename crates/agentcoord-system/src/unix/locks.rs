//! Advisory file locks (flock). Other processes can still read and write a locked file. A lock is released when its
//! [`LockFile`] is closed, including when the process exits, but not when the program closes the same file elsewhere.

use std::fs::TryLockError;
use std::io::Result;

pub use super::fork::LockFile;

/// Takes an exclusive lock, waiting until all other locks are released.
pub fn lock(file: &LockFile) -> Result<()> {
    file.lockable()?.lock()
}

/// Takes a shared lock, waiting until any exclusive lock is released.
pub fn lock_shared(file: &LockFile) -> Result<()> {
    file.lockable()?.lock_shared()
}

/// Takes an exclusive lock, unless the file is already locked.
pub fn try_lock(file: &LockFile) -> std::result::Result<(), TryLockError> {
    file.lockable().map_err(TryLockError::Error)?.try_lock()
}

/// Takes a shared lock, unless the file is locked exclusively.
pub fn try_lock_shared(file: &LockFile) -> std::result::Result<(), TryLockError> {
    file.lockable().map_err(TryLockError::Error)?.try_lock_shared()
}

/// Releases a lock.
pub fn unlock(file: &LockFile) -> Result<()> {
    file.lockable()?.unlock()
}

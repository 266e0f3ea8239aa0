//! Advisory file locks (flock). Other processes can still read and write a locked file. A lock is released when its
//! file is closed, including when the process exits.

use std::fs::{File, TryLockError};
use std::io::Result;

/// Takes an exclusive lock, waiting until all other locks are released.
pub fn lock(file: &File) -> Result<()> {
    file.lock()
}

/// Takes a shared lock, waiting until any exclusive lock is released.
pub fn lock_shared(file: &File) -> Result<()> {
    file.lock_shared()
}

/// Takes an exclusive lock, unless the file is already locked.
pub fn try_lock(file: &File) -> std::result::Result<(), TryLockError> {
    file.try_lock()
}

/// Takes a shared lock, unless the file is locked exclusively.
pub fn try_lock_shared(file: &File) -> std::result::Result<(), TryLockError> {
    file.try_lock_shared()
}

/// Releases a lock.
pub fn unlock(file: &File) -> Result<()> {
    file.unlock()
}

//! File locks. Other processes can still read and write a locked file. A lock is released when its file is closed,
//! including when the process exits.

use std::fs::{File, TryLockError};
use std::io::Result;

use windows_sys::Win32::Foundation::{ERROR_IO_PENDING, ERROR_LOCK_VIOLATION};
use windows_sys::Win32::Storage::FileSystem::{LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY};

use super::calls;

/// Takes an exclusive lock, waiting until all other locks are released.
pub fn lock(file: &File) -> Result<()> {
    calls::lock(file, LOCKFILE_EXCLUSIVE_LOCK)
}

/// Takes a shared lock, waiting until any exclusive lock is released.
pub fn lock_shared(file: &File) -> Result<()> {
    calls::lock(file, 0)
}

/// Takes an exclusive lock, unless the file is already locked.
pub fn try_lock(file: &File) -> std::result::Result<(), TryLockError> {
    attempt(file, LOCKFILE_EXCLUSIVE_LOCK)
}

/// Takes a shared lock, unless the file is locked exclusively.
pub fn try_lock_shared(file: &File) -> std::result::Result<(), TryLockError> {
    attempt(file, 0)
}

fn attempt(file: &File, flags: u32) -> std::result::Result<(), TryLockError> {
    calls::lock(file, flags | LOCKFILE_FAIL_IMMEDIATELY).map_err(|error| {
        let code = error.raw_os_error().map(i32::cast_unsigned);
        match code {
            Some(ERROR_LOCK_VIOLATION | ERROR_IO_PENDING) => TryLockError::WouldBlock,
            _ => TryLockError::Error(error),
        }
    })
}

/// Releases a lock.
pub fn unlock(file: &File) -> Result<()> {
    calls::unlock(file)
}

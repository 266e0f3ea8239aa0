//! File locks. Other processes can still read and write a locked file. A lock is released when its file is closed,
//! including when the process exits.

use std::fs::{File, TryLockError};
use std::io::Result;
use std::ops::Deref;

use windows_sys::Win32::Foundation::{ERROR_IO_PENDING, ERROR_LOCK_VIOLATION};
use windows_sys::Win32::Storage::FileSystem::{LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY};

use super::calls;

/// An open file that can be locked.
#[derive(Debug)]
pub struct LockFile(File);

impl LockFile {
    /// Opens a file by calling `open`.
    pub fn open<E>(open: impl Fn() -> std::result::Result<File, E>) -> std::result::Result<Self, E> {
        open().map(Self)
    }
}

impl Deref for LockFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

/// Takes an exclusive lock, waiting until all other locks are released.
pub fn lock(file: &LockFile) -> Result<()> {
    calls::lock(file, LOCKFILE_EXCLUSIVE_LOCK)
}

/// Takes a shared lock, waiting until any exclusive lock is released.
pub fn lock_shared(file: &LockFile) -> Result<()> {
    calls::lock(file, 0)
}

/// Takes an exclusive lock, unless the file is already locked.
pub fn try_lock(file: &LockFile) -> std::result::Result<(), TryLockError> {
    try_lock_with(file, LOCKFILE_EXCLUSIVE_LOCK)
}

/// Takes a shared lock, unless the file is locked exclusively.
pub fn try_lock_shared(file: &LockFile) -> std::result::Result<(), TryLockError> {
    try_lock_with(file, 0)
}

fn try_lock_with(file: &LockFile, flags: u32) -> std::result::Result<(), TryLockError> {
    calls::lock(file, flags | LOCKFILE_FAIL_IMMEDIATELY).map_err(|error| {
        let code = error.raw_os_error().map(i32::cast_unsigned);
        match code {
            Some(ERROR_LOCK_VIOLATION | ERROR_IO_PENDING) => TryLockError::WouldBlock,
            _ => TryLockError::Error(error),
        }
    })
}

/// Releases a lock.
pub fn unlock(file: &LockFile) -> Result<()> {
    calls::unlock(file)
}

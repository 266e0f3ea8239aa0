//! Open file description locks on ranges of bytes, which never wait.

use std::ffi::{c_int, c_short};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;

use rusqlite::ffi::{SQLITE_BUSY, SQLITE_IOERR_LOCK};

use crate::locks::LockFile;

/// The error is one of SQLite's result codes.
pub(super) type Result<T = ()> = std::result::Result<T, c_int>;

/// Offsets in a file. They don't have to exist.
pub(super) type Bytes = Range<i32>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lock {
    Unlocked = libc::F_UNLCK as isize,
    Shared = libc::F_RDLCK as isize,
    Exclusive = libc::F_WRLCK as isize,
}

/// Replaces this file's locks on `bytes`. Fails with `SQLITE_BUSY` if someone else's lock is in the way.
pub(super) fn set(file: &LockFile, bytes: Bytes, lock: Lock) -> Result {
    match fcntl(file, libc::F_OFD_SETLK, bytes, lock) {
        Ok(_) => Ok(()),
        Err(error) if matches!(error.raw_os_error(), Some(libc::EAGAIN | libc::EACCES | libc::EINTR)) => {
            Err(SQLITE_BUSY)
        }
        Err(_) => Err(SQLITE_IOERR_LOCK),
    }
}

/// Returns one of the locks that others hold on `bytes`.
pub(super) fn held_by_others(file: &LockFile, bytes: Bytes) -> Result<Lock> {
    let found = fcntl(file, libc::F_OFD_GETLK, bytes, Lock::Exclusive).map_err(|_| SQLITE_IOERR_LOCK)?;
    let held = [Lock::Shared, Lock::Exclusive]
        .into_iter()
        .find(|lock| *lock as c_short == found.l_type);
    Ok(held.unwrap_or(Lock::Unlocked))
}

/// Returns whether the kernel has this kind of lock. Linux has had it since 3.15 and macOS since 10.13, but some
/// emulations of Linux don't.
pub(super) fn are_supported(file: &LockFile) -> bool {
    !fcntl(file, libc::F_OFD_GETLK, 0..1, Lock::Shared).is_err_and(|error| error.raw_os_error() == Some(libc::EINVAL))
}

fn fcntl(file: &LockFile, command: c_int, bytes: Bytes, lock: Lock) -> io::Result<libc::flock> {
    let mut request = libc::flock {
        l_type: lock as c_short,
        l_whence: libc::SEEK_SET as c_short,
        l_start: bytes.start.into(),
        l_len: (bytes.end - bytes.start).into(),
        l_pid: 0,
    };

    // SAFETY: the descriptor is open, and both commands take a pointer to a `flock`.
    match unsafe { libc::fcntl(file.lockable()?.as_raw_fd(), command, &raw mut request) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(request),
    }
}

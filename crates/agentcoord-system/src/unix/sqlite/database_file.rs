//! One connection's locks on the database file (<https://sqlite.org/lockingv3.html>).

use std::ffi::c_int;
use std::fs::OpenOptions;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use rusqlite::ffi::{
    SQLITE_BUSY, SQLITE_CANTOPEN, SQLITE_IOERR_FSTAT, SQLITE_IOERR_SHMLOCK, SQLITE_IOERR_VNODE, SQLITE_LOCK_NONE,
    SQLITE_LOCK_PENDING, SQLITE_LOCK_RESERVED, SQLITE_LOCK_SHARED,
};

use super::byte_locks::{self, Bytes, Lock, Result};
use super::wal_index::WalIndex;
use crate::files;
use crate::locks::LockFile;

// The file format sets these bytes aside for locks.
const PENDING: Bytes = 0x4000_0000..0x4000_0001;
const RESERVED: Bytes = 0x4000_0001..0x4000_0002;
const SHARED: Bytes = 0x4000_0002..0x4000_0200;

/// SQLite doesn't lock these bytes. Each of our connections locks the one that stands for the log that it's using.
const LOG_MARKS: Bytes = 0x5000_0000..0x7000_0000;

pub(super) struct DatabaseFile {
    path: PathBuf,
    file: LockFile,
    /// One of the `SQLITE_LOCK_*` levels.
    level: c_int,
    may_write_index: bool,
    index: Option<WalIndex>,
}

impl DatabaseFile {
    /// Opens a database that SQLite has just opened or created.
    pub(super) fn open(path: PathBuf, may_write_index: bool) -> Result<Self> {
        let open = |write| files::open_no_follow(OpenOptions::new().read(true).write(write), &path);
        let file = LockFile::open(|| open(true).or_else(|_| open(false))).map_err(|_| SQLITE_CANTOPEN)?;
        Ok(Self {
            path,
            file,
            level: SQLITE_LOCK_NONE,
            may_write_index,
            index: None,
        })
    }

    pub(super) fn supports_locks(&self) -> bool {
        byte_locks::are_supported(&self.file)
    }

    pub(super) fn has_moved(&self) -> bool {
        !files::is_at(&self.file, &self.path)
    }

    /// Raises the lock to `level`.
    pub(super) fn lock(&mut self, level: c_int) -> Result {
        match level {
            _ if level <= self.level => return Ok(()),
            SQLITE_LOCK_SHARED => {
                // A writer that's waiting for the readers to leave holds the pending byte, to keep new ones out.
                self.set(PENDING, Lock::Shared)?;
                let shared = self.set(SHARED, Lock::Shared);
                self.set(PENDING, Lock::Unlocked)?;
                shared?;
            }
            SQLITE_LOCK_RESERVED => self.set(RESERVED, Lock::Exclusive)?,
            _ => {
                if self.level == SQLITE_LOCK_RESERVED {
                    self.set(PENDING, Lock::Exclusive)?;
                    self.level = SQLITE_LOCK_PENDING;
                }
                // A program that has lost its POSIX lock on the database may still be reading the log.
                if self.index.as_ref().map_or(Ok(false), WalIndex::has_other_users)? {
                    return Err(SQLITE_BUSY);
                }
                self.set(SHARED, Lock::Exclusive)?;
            }
        }

        self.level = level;
        Ok(())
    }

    /// Lowers the lock to `level`, which is either shared or none.
    pub(super) fn unlock(&mut self, level: c_int) -> Result {
        match level {
            _ if level >= self.level => return Ok(()),
            SQLITE_LOCK_SHARED => {
                self.set(SHARED, Lock::Shared)?;
                self.set(PENDING.start..RESERVED.end, Lock::Unlocked)?;
            }
            _ => self.set(PENDING.start..SHARED.end, Lock::Unlocked)?,
        }

        self.level = level;
        Ok(())
    }

    /// Returns whether any connection is about to write.
    pub(super) fn is_reserved(&self) -> Result<bool> {
        Ok(self.level > SQLITE_LOCK_SHARED || byte_locks::held_by_others(&self.file, RESERVED)? != Lock::Unlocked)
    }

    /// Returns the log's index, ready to be mapped.
    pub(super) fn attach_index(&mut self) -> Result<&mut WalIndex> {
        if self.index.is_none() {
            let database = self.file.metadata().map_err(|_| SQLITE_IOERR_FSTAT)?;
            let index = WalIndex::open(&self.sibling("-shm"), &database, self.may_write_index)?;
            self.mark_log()?;
            self.index = Some(index);
        }

        let index = self.index()?;
        index.attach()?;
        Ok(index)
    }

    pub(super) fn index(&mut self) -> Result<&mut WalIndex> {
        self.index.as_mut().ok_or(SQLITE_IOERR_SHMLOCK)
    }

    pub(super) fn close_index(&mut self) -> Result {
        self.index = None;
        self.set(LOG_MARKS, Lock::Unlocked)
    }

    /// Shows which log and index this connection uses, and fails if another connection uses different ones. That means
    /// that someone has deleted them while they were in use, and the two wouldn't see each other's commits.
    fn mark_log(&self) -> Result {
        let inode = |suffix| self.sibling(suffix).metadata().map_or(0, |meta| meta.ino());
        let pair = inode("-wal").wrapping_mul(65_537).wrapping_add(inode("-shm"));
        // The first and last bytes are never used, because an empty range would mean the rest of the file.
        let mark = LOG_MARKS.start + 1 + (pair % (LOG_MARKS.len() as u64 - 2)) as i32;

        self.set(mark..mark + 1, Lock::Shared)?;
        for other_marks in [LOG_MARKS.start..mark, mark + 1..LOG_MARKS.end] {
            if byte_locks::held_by_others(&self.file, other_marks)? != Lock::Unlocked {
                self.set(LOG_MARKS, Lock::Unlocked)?;
                return Err(SQLITE_IOERR_VNODE);
            }
        }
        Ok(())
    }

    fn sibling(&self, suffix: &str) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        path.into()
    }

    fn set(&self, bytes: Bytes, lock: Lock) -> Result {
        byte_locks::set(&self.file, bytes, lock)
    }
}

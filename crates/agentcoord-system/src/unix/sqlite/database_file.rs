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

/// SQLite doesn't lock these bytes. Each of our connections locks one of them to show which write-ahead log it's using.
/// See [`DatabaseFile::mark_log`].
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

    /// Raises the lock to `level`, which is shared, reserved or exclusive. SQLite never asks for the pending level.
    pub(super) fn lock(&mut self, level: c_int) -> Result {
        if level <= self.level {
            return Ok(());
        }

        match level {
            SQLITE_LOCK_SHARED => self.lock_shared()?,
            SQLITE_LOCK_RESERVED => self.set(RESERVED, Lock::Exclusive)?,
            _ => self.lock_exclusive()?,
        }
        self.level = level;
        Ok(())
    }

    fn lock_shared(&self) -> Result {
        // A writer that's waiting for the readers to leave holds the pending byte, to keep new ones out.
        self.set(PENDING, Lock::Shared)?;
        let shared = self.set(SHARED, Lock::Shared);
        self.set(PENDING, Lock::Unlocked)?;
        shared
    }

    /// If there are still readers, a writer stays at the pending level, which keeps new ones out until it tries again.
    fn lock_exclusive(&mut self) -> Result {
        if self.level == SQLITE_LOCK_RESERVED {
            self.set(PENDING, Lock::Exclusive)?;
            self.level = SQLITE_LOCK_PENDING;
        }

        // A program that has lost its POSIX lock on the database may still be reading the log.
        if let Some(index) = &self.index
            && index.has_other_users()?
        {
            return Err(SQLITE_BUSY);
        }
        self.set(SHARED, Lock::Exclusive)
    }

    /// Lowers the lock to `level`, which is either shared or none.
    pub(super) fn unlock(&mut self, level: c_int) -> Result {
        if level >= self.level {
            return Ok(());
        }

        match level {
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
        let mark = self.choose_log_mark();

        self.set(mark..mark + 1, Lock::Shared)?;
        for other_marks in [LOG_MARKS.start..mark, mark + 1..LOG_MARKS.end] {
            if byte_locks::held_by_others(&self.file, other_marks)? != Lock::Unlocked {
                self.set(LOG_MARKS, Lock::Unlocked)?;
                return Err(SQLITE_IOERR_VNODE);
            }
        }
        Ok(())
    }

    /// Hashes the inodes of the log and its index to an offset in [`LOG_MARKS`], so that connections that use the same
    /// two files choose the same byte.
    fn choose_log_mark(&self) -> i32 {
        // A missing file counts as inode 0.
        let inode = |suffix| self.sibling(suffix).metadata().map_or(0, |meta| meta.ino());
        let hash = inode("-wal").wrapping_mul(65_537).wrapping_add(inode("-shm"));

        // Avoid the first and last bytes. The range on one side of the mark would be empty, and `fcntl` takes an empty
        // range to mean the rest of the file.
        let usable = LOG_MARKS.start + 1..LOG_MARKS.end - 1;
        usable.start + (hash % usable.len() as u64) as i32
    }

    /// Returns the database's path with a suffix such as `-wal`.
    fn sibling(&self, suffix: &str) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        path.into()
    }

    fn set(&self, bytes: Bytes, lock: Lock) -> Result {
        byte_locks::set(&self.file, bytes, lock)
    }
}

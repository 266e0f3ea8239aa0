//! One connection's view of the write-ahead log's index: the `-shm` file that all connections map into memory and lock.

use std::ffi::c_int;
use std::fs::Metadata;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::ptr::null_mut;
use std::sync::Arc;

use memmap2::{MmapOptions, MmapRaw};
use rusqlite::ffi::{
    SQLITE_BUSY, SQLITE_CANTOPEN, SQLITE_IOERR_SHMMAP, SQLITE_IOERR_SHMOPEN, SQLITE_IOERR_SHMSIZE,
    SQLITE_READONLY_CANTINIT, SQLITE_SHM_SHARED, SQLITE_SHM_UNLOCK,
};

use super::byte_locks::{self, Bytes, Lock, Result};
use super::index_descriptors::IndexDescriptors;
use crate::locks::LockFile;

/// The offset of the first of SQLite's eight locks.
const FIRST_LOCK: i32 = 120;
/// Every connection that uses the index holds a shared lock on this byte.
const IN_USE: Bytes = 128..129;

/// The smallest unit in which disk space is allocated.
const BLOCK_BYTES: u64 = 4096;

pub(super) struct WalIndex {
    descriptors: Arc<IndexDescriptors>,
    file: Arc<LockFile>,
    is_attached: bool,
    regions: Vec<MmapRaw>,
}

impl WalIndex {
    /// Opens the index, for writing if possible.
    pub(super) fn open(path: &Path, database: &Metadata, may_write: bool) -> Result<Self> {
        let open_read_only = || IndexDescriptors::read_only(path);
        let descriptors = if may_write {
            IndexDescriptors::writable(path, database).or_else(|_| open_read_only())
        } else {
            open_read_only()
        };
        let descriptors = descriptors.map_err(|_| SQLITE_CANTOPEN)?;

        Ok(Self {
            file: descriptors.take_lock_file().map_err(|_| SQLITE_CANTOPEN)?,
            descriptors,
            is_attached: false,
            regions: Vec::new(),
        })
    }

    pub(super) fn is_writable(&self) -> bool {
        self.descriptors.is_writable
    }

    pub(super) fn has_other_users(&self) -> Result<bool> {
        Ok(byte_locks::held_by_others(&self.file, IN_USE)? != Lock::Unlocked)
    }

    /// Joins the connections that use the index. The first one discards it, because a crash may have left it damaged.
    pub(super) fn attach(&mut self) -> Result {
        if self.is_attached {
            return Ok(());
        }

        match byte_locks::held_by_others(&self.file, IN_USE)? {
            // Others are using the index, so it's valid.
            Lock::Shared => {}
            // Another connection is in the middle of discarding it.
            Lock::Exclusive => return Err(SQLITE_BUSY),
            Lock::Unlocked if !self.is_writable() => return Err(SQLITE_READONLY_CANTINIT),
            Lock::Unlocked => {
                byte_locks::set(&self.file, IN_USE, Lock::Exclusive)?;
                // Leave one byte, because ext4 waits for the disk when it closes a file that was truncated to nothing.
                if self.file.set_len(1).is_err() {
                    byte_locks::set(&self.file, IN_USE, Lock::Unlocked)?;
                    return Err(SQLITE_IOERR_SHMOPEN);
                }
            }
        }

        byte_locks::set(&self.file, IN_USE, Lock::Shared)?;
        self.is_attached = true;
        Ok(())
    }

    /// Returns the address of a region of `size` bytes. It's null if the region doesn't exist and `extend` is false.
    pub(super) fn map_region(&mut self, region: usize, size: usize, extend: bool) -> Result<*mut u8> {
        if let Some(mapped) = self.regions.get(region) {
            return Ok(mapped.as_mut_ptr());
        }

        let length = self.file.metadata().map_err(|_| SQLITE_IOERR_SHMSIZE)?.len();
        let needed = ((region + 1) * size) as u64;
        if length < needed && !extend {
            return Ok(null_mut());
        }

        // Allocate every block now. On a full disk, writing to a hole through the mapping would raise SIGBUS.
        for block in length / BLOCK_BYTES..needed / BLOCK_BYTES {
            let last_byte = (block + 1) * BLOCK_BYTES - 1;
            self.file
                .write_all_at(&[0], last_byte)
                .map_err(|_| SQLITE_IOERR_SHMSIZE)?;
        }

        for next in self.regions.len()..=region {
            let mut options = MmapOptions::new();
            options.offset((next * size) as u64).len(size);
            let mapped = if self.is_writable() {
                options.map_raw(&self.descriptors.mappable)
            } else {
                options.map_raw_read_only(&self.descriptors.mappable)
            };
            self.regions.push(mapped.map_err(|_| SQLITE_IOERR_SHMMAP)?);
        }
        Ok(self.regions[region].as_mut_ptr())
    }

    /// Takes or releases some of SQLite's locks, as the `SQLITE_SHM_*` flags say.
    pub(super) fn lock(&self, locks: Range<i32>, flags: c_int) -> Result {
        let lock = if flags & SQLITE_SHM_UNLOCK != 0 {
            Lock::Unlocked
        } else if flags & SQLITE_SHM_SHARED != 0 {
            Lock::Shared
        } else {
            Lock::Exclusive
        };
        byte_locks::set(&self.file, FIRST_LOCK + locks.start..FIRST_LOCK + locks.end, lock)
    }
}

impl Drop for WalIndex {
    fn drop(&mut self) {
        if byte_locks::set(&self.file, FIRST_LOCK..IN_USE.end, Lock::Unlocked).is_ok() {
            self.descriptors.return_lock_file(Arc::clone(&self.file));
        }
    }
}

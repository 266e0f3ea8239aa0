//! A VFS that gives SQLite locks which the rest of the program can't release by accident.
//!
//! SQLite normally takes POSIX locks, and a process loses those as soon as it closes *any* descriptor of the file. A
//! program that merely reads its `.git` directory would be left writing to a database that it hasn't locked. This VFS
//! follows the same protocol (<https://sqlite.org/walformat.html>) with open file description locks instead. The two
//! kinds exclude each other, so other builds of SQLite can use the database at the same time, even in this process.
//!
//! Every connection has its own locks, and inherits no state from a parent process, so a forked child can open
//! connections too.
//! Reading and writing are left to SQLite's `unix-none` VFS, which takes no locks.
#![allow(unsafe_code, reason = "a VFS is a C interface")]

mod byte_locks;
mod database_file;
mod index_descriptors;
mod wal_index;

use std::ffi::{CStr, c_int, c_void};
use std::ptr::null_mut;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use rusqlite::ffi::{self, SQLITE_OK, sqlite3_file, sqlite3_filename, sqlite3_io_methods, sqlite3_vfs};

use self::byte_locks::Result;
use self::database_file::DatabaseFile;
use super::{files, fork};

const VFS_NAME: &CStr = c"agentcoord";

/// Set once the kernel has turned out to lack open file description locks. Finding that out means opening and closing a
/// database, which would cancel the POSIX locks of earlier connections.
static HAS_ONLY_POSIX_LOCKS: AtomicBool = AtomicBool::new(false);

/// SQLite's global mutexes, in the order in which it nests them.
const GLOBAL_MUTEXES: [c_int; 6] = [
    ffi::SQLITE_MUTEX_STATIC_VFS1,
    ffi::SQLITE_MUTEX_STATIC_PRNG,
    ffi::SQLITE_MUTEX_STATIC_MAIN,
    ffi::SQLITE_MUTEX_STATIC_LRU,
    ffi::SQLITE_MUTEX_STATIC_PMEM,
    ffi::SQLITE_MUTEX_STATIC_MEM,
];

/// Returns the name of the VFS to open databases with.
#[must_use]
pub fn vfs() -> &'static CStr {
    static REGISTER: Once = Once::new();
    REGISTER.call_once(|| {
        // SAFETY: every Unix build of SQLite has `unix-none`, whose other methods don't mind being copied. The copy is
        // never freed.
        unsafe {
            let vfs = sqlite3_vfs {
                zName: VFS_NAME.as_ptr(),
                xOpen: Some(open),
                ..*ffi::sqlite3_vfs_find(c"unix-none".as_ptr())
            };
            ffi::sqlite3_vfs_register(Box::into_raw(Box::new(vfs)), 0);
        }
        fork::install_handlers(enter_global_mutexes, leave_global_mutexes, leave_global_mutexes);
    });
    VFS_NAME
}

/// Waits for other threads to leave SQLite's global mutexes. A child would never see them unlocked otherwise.
extern "C" fn enter_global_mutexes() {
    for mutex in GLOBAL_MUTEXES {
        // SAFETY: static mutexes always exist.
        unsafe { ffi::sqlite3_mutex_enter(ffi::sqlite3_mutex_alloc(mutex)) };
    }
}

extern "C" fn leave_global_mutexes() {
    for mutex in GLOBAL_MUTEXES {
        // SAFETY: this thread entered the mutex before it forked.
        unsafe { ffi::sqlite3_mutex_leave(ffi::sqlite3_mutex_alloc(mutex)) };
    }
}

/// What we keep for an open database. Its `sqlite3_file` points to `methods`, and therefore to all of this.
#[repr(C)]
struct Shim {
    methods: sqlite3_io_methods,
    /// The methods of `unix-none`.
    base: sqlite3_io_methods,
    database: DatabaseFile,
}

// SAFETY, for the rest of this file: SQLite passes valid pointers to these callbacks, and never uses one file from two
// threads at once. It only calls a `Shim`'s methods with the file that `open` gave them to.

/// Opens a file with `unix-none`. If it's a database rather than a journal or log, this also installs our locks.
///
/// On a kernel without open file description locks, databases are opened with SQLite's ordinary `unix` VFS instead.
unsafe extern "C" fn open(
    _: *mut sqlite3_vfs,
    name: sqlite3_filename,
    file: *mut sqlite3_file,
    flags: c_int,
    granted_flags: *mut c_int,
) -> c_int {
    unsafe {
        let open_with = |vfs: &CStr| {
            let vfs = ffi::sqlite3_vfs_find(vfs.as_ptr());
            (*vfs).xOpen.expect("a VFS method")(vfs, name, file, flags, granted_flags)
        };
        let is_database = flags & ffi::SQLITE_OPEN_MAIN_DB != 0 && !name.is_null();
        if is_database && HAS_ONLY_POSIX_LOCKS.load(Ordering::Relaxed) {
            return open_with(c"unix");
        }
        let code = open_with(c"unix-none");
        if code != SQLITE_OK || !is_database {
            return code;
        }

        let base = *(*file).pMethods;
        let path = files::path_of(CStr::from_ptr(name).to_bytes());
        let may_write_index = ffi::sqlite3_uri_boolean(name, c"readonly_shm".as_ptr(), 0) == 0;
        match DatabaseFile::open(path, may_write_index) {
            Ok(database) if database.supports_locks() => {
                let shim = Shim {
                    methods: override_methods(base),
                    base,
                    database,
                };
                // `close` frees the shim.
                (*file).pMethods = Box::into_raw(Box::new(shim)).cast();
                SQLITE_OK
            }
            // POSIX locks are all that this kernel has. If they're lost, the caller notices that the log was replaced.
            Ok(database) => {
                HAS_ONLY_POSIX_LOCKS.store(true, Ordering::Relaxed);
                drop(database);
                base.xClose.expect("a file method")(file);
                open_with(c"unix")
            }
            // SQLite closes the file, because its methods are set.
            Err(code) => code,
        }
    }
}

fn override_methods(base: sqlite3_io_methods) -> sqlite3_io_methods {
    sqlite3_io_methods {
        xClose: Some(close),
        xFileControl: Some(file_control),
        xLock: Some(lock),
        xUnlock: Some(unlock),
        xCheckReservedLock: Some(check_reserved_lock),
        xShmMap: Some(shm_map),
        xShmLock: Some(shm_lock),
        xShmBarrier: Some(shm_barrier),
        xShmUnmap: Some(shm_unmap),
        ..base
    }
}

/// Finds a file's shim, which has the same address as its first field, `methods`.
unsafe fn shim(file: *mut sqlite3_file) -> *mut Shim {
    unsafe { (*file).pMethods.cast_mut().cast() }
}

/// Calls a function on a file's database, and converts the outcome to one of SQLite's result codes.
unsafe fn with_database(file: *mut sqlite3_file, call: impl FnOnce(&mut DatabaseFile) -> Result) -> c_int {
    call(unsafe { &mut (*shim(file)).database }).err().unwrap_or(SQLITE_OK)
}

unsafe extern "C" fn close(file: *mut sqlite3_file) -> c_int {
    unsafe { Box::from_raw(shim(file)).base.xClose.expect("a file method")(file) }
}

unsafe extern "C" fn file_control(file: *mut sqlite3_file, operation: c_int, argument: *mut c_void) -> c_int {
    unsafe {
        let shim = &*shim(file);
        let value = match operation {
            ffi::SQLITE_FCNTL_HAS_MOVED => shim.database.has_moved(),
            // The last connection empties the log instead of deleting it. A program that has lost its POSIX locks may
            // still have it open, and would delete the next log by mistake when it closes the database.
            ffi::SQLITE_FCNTL_PERSIST_WAL => true,
            _ => return shim.base.xFileControl.expect("a file method")(file, operation, argument),
        };
        *argument.cast() = c_int::from(value);
        SQLITE_OK
    }
}

unsafe extern "C" fn lock(file: *mut sqlite3_file, level: c_int) -> c_int {
    unsafe { with_database(file, |database| database.lock(level)) }
}

unsafe extern "C" fn unlock(file: *mut sqlite3_file, level: c_int) -> c_int {
    unsafe { with_database(file, |database| database.unlock(level)) }
}

unsafe extern "C" fn check_reserved_lock(file: *mut sqlite3_file, is_reserved: *mut c_int) -> c_int {
    unsafe {
        with_database(file, |database| {
            *is_reserved = database.is_reserved()?.into();
            Ok(())
        })
    }
}

unsafe extern "C" fn shm_map(
    file: *mut sqlite3_file,
    region: c_int,
    size: c_int,
    extend: c_int,
    memory: *mut *mut c_void,
) -> c_int {
    let region = region.unsigned_abs() as usize;
    let size = size.unsigned_abs() as usize;

    unsafe {
        *memory = null_mut();
        with_database(file, |database| {
            let index = database.attach_index()?;
            *memory = index.map_region(region, size, extend != 0)?.cast();
            // This code isn't a failure here. It tells SQLite not to write to the region.
            if index.is_writable() {
                Ok(())
            } else {
                Err(ffi::SQLITE_READONLY)
            }
        })
    }
}

unsafe extern "C" fn shm_lock(file: *mut sqlite3_file, first: c_int, count: c_int, flags: c_int) -> c_int {
    unsafe { with_database(file, |database| database.index()?.lock(first..first + count, flags)) }
}

extern "C" fn shm_barrier(_: *mut sqlite3_file) {
    fence(Ordering::SeqCst);
}

unsafe extern "C" fn shm_unmap(file: *mut sqlite3_file, _delete: c_int) -> c_int {
    unsafe { with_database(file, DatabaseFile::close_index) }
}

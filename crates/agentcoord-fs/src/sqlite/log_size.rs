//! Tracks the size of the write-ahead log.
#![expect(unsafe_code, reason = "rusqlite's own hook can't keep any state before version 0.41")]

use std::ffi::{c_char, c_int, c_void};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use agentcoord_core::Result;
use rusqlite::{Connection, ffi};

use crate::error::Fault;

/// Makes a connection record the write-ahead log's page count after each commit. Without this hook, SQLite would
/// checkpoint during a commit, which waits for the disk.
pub(super) fn track_log_size(conn: &mut Connection, pages: &Arc<AtomicI32>) -> Result<()> {
    let pages = Arc::into_raw(Arc::clone(pages)).cast_mut().cast();

    // SAFETY: the connection is open, and borrowed exclusively. It takes over the reference to `pages`, and releases it
    // when it's closed or given another, or at once if this fails. The hook never outlasts the reference.
    let code = unsafe {
        let db = conn.handle();
        ffi::sqlite3_wal_hook(db, None, std::ptr::null_mut());
        let code = ffi::sqlite3_set_clientdata(db, c"agentcoord-log-pages".as_ptr(), pages, Some(release));
        if code == ffi::SQLITE_OK {
            ffi::sqlite3_wal_hook(db, Some(record), pages);
        }
        code
    };

    if code != ffi::SQLITE_OK {
        let error = rusqlite::Error::SqliteFailure(ffi::Error::new(code), None);
        return Err(Fault::sqlite("set up the database")(error).into());
    }
    Ok(())
}

unsafe extern "C" fn record(pages: *mut c_void, _: *mut ffi::sqlite3, _: *const c_char, count: c_int) -> c_int {
    // SAFETY: the connection that calls this holds a reference to `pages`.
    unsafe { &*pages.cast::<AtomicI32>() }.store(count, Ordering::Relaxed);
    ffi::SQLITE_OK
}

unsafe extern "C" fn release(pages: *mut c_void) {
    // SAFETY: the pointer comes from `Arc::into_raw`, and SQLite only releases it once.
    drop(unsafe { Arc::from_raw(pages.cast::<AtomicI32>()) });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_reports_its_commits_until_it_is_closed() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut conn = Connection::open(dir.path().join("db")).expect("a database");
        conn.pragma_update(None, "journal_mode", "wal").expect("a log");

        let [replaced, pages] = [(); 2].map(|()| Arc::new(AtomicI32::new(0)));
        track_log_size(&mut conn, &replaced).expect("a hook");
        track_log_size(&mut conn, &pages).expect("another hook");
        conn.execute("CREATE TABLE t (n)", []).expect("a commit");
        drop(conn);

        assert!(replaced.load(Ordering::Relaxed) == 0 && pages.load(Ordering::Relaxed) > 0);
        assert_eq!([&replaced, &pages].map(Arc::strong_count), [1, 1]);
    }
}

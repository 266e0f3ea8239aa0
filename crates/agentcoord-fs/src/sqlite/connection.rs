//! Connections to the database, all with the same settings.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use agentcoord_core::{Error, Result};
use rusqlite::config::DbConfig;
use rusqlite::hooks::Wal;
use rusqlite::{Connection, OpenFlags, ToSql, ffi};

use super::reads::Reader;
use crate::error::Fault;

/// Older versions can corrupt a write-ahead log that many processes use at once.
const OLDEST_SQLITE: i32 = 3_051_003;
/// Compiled statements that a connection keeps: three for each table, and some more.
const STATEMENTS: usize = 80;
/// Longest wait for programs that do not take the turnstile: a checkpoint, or the sqlite3 shell.
pub(super) const BUSY: Duration = Duration::from_secs(10);
/// Most bytes of the write-ahead log that one-shot commands leave to the next one, which reads all of it.
const LEFT: u64 = 512 << 10;

/// What fails when a connection cannot be opened.
pub(super) const OPEN: &str = "open the database";
/// A connection is used by one thread at a time, so SQLite needs no mutex. SQLite never follows a link to its other
/// files; NOFOLLOW extends this to the database.
const SAFE: OpenFlags = OpenFlags::SQLITE_OPEN_NO_MUTEX.union(OpenFlags::SQLITE_OPEN_NOFOLLOW);

/// Durability of an acknowledged write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// The write survives the end of any process, also by `kill -9`.
    #[default]
    Process,
    /// The write also survives a power cut: every commit waits for the disk.
    Power,
}

/// Opens a connection that may write. Only [`create`] creates a database.
pub(super) fn connect(path: &Path, durability: Durability) -> Result<Connection> {
    set_durability(open(path, OpenFlags::empty())?, durability)
}

/// Opens a database to create its tables, and creates its file when it does not exist.
pub(super) fn create(path: &Path) -> Result<Connection> {
    set_durability(open(path, OpenFlags::SQLITE_OPEN_CREATE)?, Durability::Power)
}

fn set_durability(conn: Connection, durability: Durability) -> Result<Connection> {
    match durability {
        Durability::Process => set(conn, "synchronous", "NORMAL"),
        // macOS leaves data in the cache of the disk unless `fullfsync` is set. Other systems ignore it.
        Durability::Power => set(set(conn, "fullfsync", true)?, "synchronous", "FULL"),
    }
}

/// Opens a connection for reads. Quick commits of the same process use it too, because each connection parses the whole
/// schema.
pub(super) fn connect_reader(path: &Path) -> Result<Reader> {
    Ok(Reader {
        conn: connect(path, Durability::Process)?,
    })
}

/// Opens a connection that reads without space on the disk: SQLite makes the index of the write-ahead log in memory,
/// unless another process has it open.
pub(super) fn connect_reader_without_space(path: &Path) -> Result<Reader> {
    let name: String = path
        .as_os_str()
        .as_encoded_bytes()
        .iter()
        .map(|byte| format!("%{byte:02x}"))
        .collect();
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | SAFE;
    let conn = Connection::open_with_flags(format!("file:{name}?readonly_shm=1"), flags);
    let conn = conn
        .and_then(|conn| conn.busy_timeout(BUSY).map(|()| conn))
        .map_err(Fault::sqlite(OPEN))?;
    conn.set_prepared_statement_cache_capacity(STATEMENTS);
    Ok(Reader { conn })
}

/// Lets a connection note the pages in the write-ahead log after each commit. Without this hook, SQLite would write the log
/// back during a commit, which waits for the disk.
pub(super) fn count_log(conn: &mut Connection, log: &Arc<AtomicI32>) -> Result<()> {
    let pages = Arc::clone(log);
    let hook = move |_: &mut Wal, now| {
        pages.store(now, Ordering::Relaxed);
        Ok(())
    };
    Ok(conn
        .wal_hook(Some(hook))
        .map_err(Fault::sqlite("set up the database"))?)
}

pub(super) fn disk_is_full() -> Fault {
    Fault::sqlite(OPEN)(rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_FULL), None))
}

fn set(conn: Connection, pragma: &str, value: impl ToSql) -> Result<Connection> {
    conn.pragma_update(None, pragma, value)
        .map_err(Fault::sqlite("set up the database"))?;
    Ok(conn)
}

fn open(path: &Path, more: OpenFlags) -> Result<Connection> {
    let version = rusqlite::version_number();
    if version < OLDEST_SQLITE {
        let reason = format!(
            "this program is linked with SQLite {}, 3.51.3 or newer is needed",
            rusqlite::version()
        );
        return Err(Error::Backend { reason, source: None });
    }
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | SAFE | more;
    let set_up = || {
        let conn = Connection::open_with_flags(path, flags)?;
        // The last process that closes the database writes the log back and deletes it. One-shot commands are often
        // alone, so they do this only when the log was long at their start.
        let log = std::fs::metadata(path.with_extension("db-wal")).map_or(0, |meta| meta.len());
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, log < LEFT)?;
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
        // Without this, SQLite compiles a statement again for each new value of its LIMIT.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        conn.busy_timeout(BUSY)?;
        conn.set_prepared_statement_cache_capacity(STATEMENTS);
        conn.execute_batch(
            "PRAGMA temp_store = MEMORY; PRAGMA journal_size_limit = 67108864; PRAGMA cell_size_check = ON;",
        )?;
        Ok(conn)
    };
    Ok(set_up().map_err(Fault::sqlite(OPEN))?)
}

//! Opens database connections with consistent settings.

use std::path::Path;
use std::time::Duration;

use agentcoord_core::{Error, Result};
use agentcoord_system::sqlite::vfs;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags, ffi};

use super::reads::Reader;
use crate::error::Fault;

/// Older versions can corrupt a write-ahead log that many processes use at once.
const MIN_SQLITE_VERSION: i32 = 3_051_003;
/// How many prepared statements a connection caches: three per table, plus a few more.
const STATEMENT_CACHE_CAPACITY: usize = 80;
/// How long to wait for anything that bypasses the write lock, such as a checkpoint or the sqlite3 shell.
pub(super) const BUSY_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest write-ahead log, in bytes, that a one-shot command leaves for the next one, which has to read it all.
const MAX_LEFTOVER_LOG_BYTES: u64 = 512 << 10;

/// The action to name in the error if a connection can't be opened.
pub(super) const OPEN_ACTION: &str = "open the database";
/// Only one thread uses a connection at a time, so SQLite doesn't need a mutex. SQLite never follows symlinks to its
/// auxiliary files, and NOFOLLOW extends that to the database itself.
const COMMON_FLAGS: OpenFlags = OpenFlags::SQLITE_OPEN_NO_MUTEX.union(OpenFlags::SQLITE_OPEN_NOFOLLOW);

/// How durable an acknowledged write is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// The write survives any process exiting, even from `kill -9`.
    Process,
    /// Tasks, steps, messages, votes and audit entries also survive a power failure, because they wait for the disk.
    /// Locks, claims and heartbeats don't wait, since their holders die with the machine.
    #[default]
    Power,
}

impl Durability {
    /// Parses `process` or `power`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "process" => Some(Self::Process),
            "power" => Some(Self::Power),
            _ => None,
        }
    }
}

/// Opens a writable connection to an existing database. Only [`create`] creates one.
///
/// With [`Durability::Power`], every commit syncs while it holds the write lock, so that's only for rare writes.
pub(super) fn connect(path: &Path, durability: Durability) -> Result<Connection> {
    let conn = open(path, OpenFlags::empty())?;
    set_durability(&conn, durability)?;
    Ok(conn)
}

/// Opens a database in order to create its tables, creating the file if necessary.
pub(super) fn create(path: &Path) -> Result<Connection> {
    let conn = open(path, OpenFlags::SQLITE_OPEN_CREATE)?;
    set_durability(&conn, Durability::Power)?;
    Ok(conn)
}

pub(crate) fn set_durability(conn: &Connection, durability: Durability) -> Result<()> {
    // macOS leaves data in the drive's cache without these `fullfsync` pragmas, and other systems ignore them. Any
    // connection's checkpoint can move data that has been synced.
    let pragmas = match durability {
        Durability::Process => "PRAGMA synchronous = NORMAL; PRAGMA checkpoint_fullfsync = ON;",
        Durability::Power => "PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;",
    };
    Ok(conn
        .execute_batch(pragmas)
        .map_err(Fault::sqlite("set up the database"))?)
}

/// Opens a read connection. The process's quick commits use it too, because every new connection has to parse the whole
/// schema.
pub(super) fn connect_reader(path: &Path) -> Result<Reader> {
    Ok(Reader {
        conn: connect(path, Durability::Process)?,
    })
}

/// Opens a connection that can read from a full disk. SQLite builds the write-ahead log's index in memory, unless
/// another process has it open.
pub(super) fn connect_reader_without_space(path: &Path) -> Result<Reader> {
    let bytes = path.as_os_str().as_encoded_bytes();
    let escaped: String = bytes.iter().map(|byte| format!("%{byte:02x}")).collect();
    let uri = format!("file:{escaped}?readonly_shm=1");
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | COMMON_FLAGS;

    let conn = Connection::open_with_flags_and_vfs(uri, flags, vfs()).map_err(Fault::sqlite(OPEN_ACTION))?;
    conn.busy_timeout(BUSY_TIMEOUT).map_err(Fault::sqlite(OPEN_ACTION))?;
    conn.set_prepared_statement_cache_capacity(STATEMENT_CACHE_CAPACITY);
    Ok(Reader { conn })
}

pub(super) fn disk_full_fault() -> Fault {
    Fault::sqlite(OPEN_ACTION)(rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_FULL), None))
}

fn open(path: &Path, extra_flags: OpenFlags) -> Result<Connection> {
    if rusqlite::version_number() < MIN_SQLITE_VERSION {
        let reason = format!(
            "this program is linked against SQLite {}, but needs 3.51.3 or newer",
            rusqlite::version()
        );
        return Err(Error::Backend { reason, source: None });
    }

    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | COMMON_FLAGS | extra_flags;
    let set_up = || {
        let conn = Connection::open_with_flags_and_vfs(path, flags, vfs())?;

        // The last process to close the database checkpoints the log and empties it. A one-shot command is often the
        // only process, so it only does this if the log was already long when it started.
        let log = std::fs::metadata(path.with_extension("db-wal")).map_or(0, |meta| meta.len());
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, log < MAX_LEFTOVER_LOG_BYTES)?;

        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
        // Without this, SQLite recompiles a statement whenever its LIMIT changes.
        conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        conn.busy_timeout(BUSY_TIMEOUT)?;
        conn.set_prepared_statement_cache_capacity(STATEMENT_CACHE_CAPACITY);
        conn.execute_batch(
            "PRAGMA temp_store = MEMORY; PRAGMA journal_size_limit = 67108864; PRAGMA cell_size_check = ON;",
        )?;
        // Otherwise, deleted text stays readable in the file's free pages.
        conn.pragma_update(None, "secure_delete", true)?;
        Ok(conn)
    };
    Ok(set_up().map_err(Fault::sqlite(OPEN_ACTION))?)
}

//! Creates the tables, and refuses databases that have another schema number.

use std::path::Path;
use std::time::{Duration, Instant};

use agentcoord_core::formats::{EARLIER_SCHEMA, newer_schema_error};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result};
use rusqlite::{Connection, ErrorCode, TransactionBehavior, ffi, params};

use super::connection::{self, BUSY_TIMEOUT, OPEN_ACTION, connect_reader, connect_reader_without_space};
use super::reads::Reader;
use super::statements;
use crate::error::{Fault, is_disk_full};

/// Identifies the file to other tools as an AgentCoord database (`AgCo`).
const APPLICATION_ID: i32 = 0x4167_436F;

/// The schema version of a placeholder database, whose data has moved to another state directory. Releases that don't
/// know this version refuse to open it.
const PLACEHOLDER_VERSION: u32 = 1_000;

/// The result of trying to create the tables.
enum Initialized {
    /// The tables exist now.
    Ready,
    /// The file system doesn't support a write-ahead log, so SQLite stayed in this journal mode.
    WithoutLog { mode: String },
}

/// Opens the database for reading, or returns `None` if it has no tables.
pub(super) fn open(path: &Path) -> Result<Option<Reader>> {
    let with_version = |reader: Reader| Ok((read_version(&reader.conn)?, reader));
    let opened = match connect_reader(path).and_then(with_version) {
        Err(error) if is_disk_full(&error) => connect_reader_without_space(path).and_then(with_version),
        opened => opened,
    };

    let (version, reader) = opened?;
    Ok(has_tables(version)?.then_some(reader))
}

/// Refuses an open database unless it's in the current format. A newer version may have converted it since it was
/// opened.
pub(crate) fn check_version(reader: &Reader) -> Result<()> {
    if !is_earlier(reader)? {
        return Ok(());
    }

    Err(Error::Refused {
        policy: EARLIER_SCHEMA,
        reason: "this workspace is in an earlier version's format; run `agentcoord store upgrade` to convert it".into(),
    })
}

/// Returns whether a database has to be converted before it's used. Fails if a newer version wrote it.
pub(crate) fn is_earlier(reader: &Reader) -> Result<bool> {
    let version = read_version(&reader.conn)?;
    Ok(has_tables(version)? && version < SCHEMA)
}

/// Returns whether a database with this schema version has tables, or an error if the version is unknown.
fn has_tables(version: u32) -> Result<bool> {
    match version {
        0 | PLACEHOLDER_VERSION => Ok(false),
        1..=SCHEMA => Ok(true),
        newer => Err(newer_schema_error("this database", newer)),
    }
}

pub(super) fn read_version(conn: &Connection) -> Result<u32> {
    let version: i64 = conn
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .map_err(Fault::sqlite(OPEN_ACTION))?;
    Ok(u32::try_from(version).unwrap_or(u32::MAX))
}

/// Creates the database if it has no tables. The caller must hold the mode lock because, unlike a transaction, changing
/// the journal mode doesn't wait for other processes.
pub(super) fn create(path: &Path) -> Result<()> {
    let deadline = Instant::now() + BUSY_TIMEOUT;

    // Changing the journal mode fails at once if another process is recovering from a crash, so retry for a while.
    let result = loop {
        match initialize(&mut connection::create(path)?) {
            Err(e) if e.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(1));
            }
            result => break result,
        }
    };

    match result.map_err(Fault::sqlite("create the database"))? {
        Initialized::Ready => Ok(()),
        Initialized::WithoutLog { mode } => Err(Error::Backend {
            reason: format!(
                "this file system does not support a write-ahead log (journal mode {mode}); use another state directory"
            ),
            source: None,
        }),
    }
}

/// Creates the tables, unless they exist.
fn initialize(conn: &mut Connection) -> rusqlite::Result<Initialized> {
    let version: u32 = conn.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if !matches!(version, 0 | PLACEHOLDER_VERSION) {
        return Ok(Initialized::Ready);
    }

    let mode: String = conn.pragma_update_and_check(None, "journal_mode", "WAL", |row| row.get(0))?;
    if mode != "wal" {
        return Ok(Initialized::WithoutLog { mode });
    }

    let txn = conn.transaction_with_behavior(TransactionBehavior::Immediate)?;
    create_tables(&txn)?;
    txn.pragma_update(None, "application_id", APPLICATION_ID)?;
    txn.pragma_update(None, "user_version", SCHEMA)?;
    txn.commit()?;
    Ok(Initialized::Ready)
}

/// Switches a database to a write-ahead log, and opens that log.
pub(super) fn enable_log(conn: &Connection) -> Result<()> {
    if let Err(error) = conn.pragma_update_and_check(None, "journal_mode", "WAL", |_| Ok(())) {
        tracing::debug!(%error, "could not turn on the write-ahead log; the database works without it");
    }
    // SQLite only opens the log on the next read.
    read_version(conn).map(drop)
}

/// Checkpoints the entire log, so that the database file is complete on its own. The caller must keep all writers out.
/// Returns `false` if the database has no tables.
pub(crate) fn checkpoint_fully(path: &Path) -> Result<bool> {
    let Some(reader) = open(path)? else { return Ok(false) };
    let checkpoint = || {
        let is_busy: bool = reader
            .conn
            .query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
        if is_busy {
            return Err(rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_BUSY), None));
        }
        Ok(())
    };

    checkpoint().map_err(Fault::sqlite("checkpoint the write-ahead log"))?;
    Ok(true)
}

/// Writes a placeholder database with no tables, which signals that the data has moved.
pub(crate) fn create_placeholder(path: &Path) -> Result<()> {
    let write = || {
        let conn = Connection::open_in_memory()?;
        conn.pragma_update(None, "application_id", APPLICATION_ID)?;
        conn.pragma_update(None, "user_version", PLACEHOLDER_VERSION)?;
        let path = path.as_os_str().as_encoded_bytes();
        conn.execute(statements::COPY, params![path])
    };
    write().map_err(Fault::sqlite("create the database"))?;
    Ok(())
}

/// Creates the tables, in the caller's transaction.
pub(crate) fn create_tables(conn: &Connection) -> rusqlite::Result<()> {
    for table in Table::ALL {
        conn.execute_batch(&statements::table(table).create)?;
    }
    for sql in statements::CREATE {
        conn.execute_batch(sql)?;
    }
    Ok(())
}

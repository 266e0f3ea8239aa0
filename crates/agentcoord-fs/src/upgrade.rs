//! Converts a database that was written by an earlier release. The conversion itself is in
//! [`agentcoord_core::formats`].
//!
//! One transaction replaces the tables and raises both the schema number and the epoch. So the database is left
//! unchanged if the process is killed or the disk fills up, and afterwards the earlier release can't write to it.

use agentcoord_core::formats::processes::{self, Process};
use agentcoord_core::formats::{Converted, Earlier};
use agentcoord_core::machine::rows::Rows;
use agentcoord_core::mode::{FIRST_EPOCH, ModeEngine, ModeRow, Phase, epoch_at};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::time::Clock;
use agentcoord_core::{Result, failpoint, replica};
use rusqlite::{Connection, Transaction, TransactionBehavior};

use crate::error::Fault;
use crate::failover::journal;
use crate::failover::redis_health::RedisHealth;
use crate::failover::replica::refresh_heartbeats;
use crate::ipc::clock::SystemClock;
use crate::ipc::process::{self, Liveness};
use crate::namespace::Namespace;
use crate::sessions;
use crate::sqlite::connection::Durability;
use crate::sqlite::rows::SqliteRows;
use crate::sqlite::{copies, earlier, mode_row, schema, snapshot, statements};

/// The first release's default Redis URL.
const FIRST_RELEASE_REDIS_URL: &str = "redis://127.0.0.1:6379";

/// The reason that's recorded when SQLite takes over because the state in Redis is in an earlier release's format.
const FAILOVER_REASON: &str = "the workspace has been converted from an earlier version's format";

const CONVERT_ACTION: &str = "convert the database from an earlier version's format";

/// Converts the database to the current format, and returns whether it needed that. A copy of the old database is kept
/// next to the new one.
///
/// If the workspace is on a shared server, convert it there first. This locks out the earlier release's processes on
/// this host.
///
/// # Errors
/// The same as [`ensure_stopped`]. `Unavailable` if the disk is full or another process is busy with the namespace, and
/// `Corrupt` if a record can't be read. Nothing is changed on error.
pub fn upgrade(namespace: &Namespace) -> Result<bool> {
    // Don't hold up the earlier release's processes, only to find that they're running.
    ensure_stopped(namespace)?;
    if !namespace.has_earlier_schema()? {
        return Ok(false);
    }

    let _mode_guard = namespace.mode_lock().lock()?;
    let _write_guard = namespace.database().lock_writes()?;
    // Another process may have converted it while we waited, or one of the earlier release's may have started.
    if !namespace.has_earlier_schema()? {
        return Ok(false);
    }
    ensure_stopped(namespace)?;

    tracing::warn!(
        namespace = namespace.name(),
        "converting the workspace from an earlier version's format"
    );

    let mut conn = namespace.database().connect(Durability::Power)?;
    earlier::prepare(&conn)?;
    copies::write(
        &conn,
        &namespace.files().earlier_database,
        "copy the database before converting it",
    )?;
    RedisHealth::clear(namespace)?;
    failpoint::reached("upgrade/copied");

    let txn = conn
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .map_err(Fault::sqlite(CONVERT_ACTION))?;
    let new_row = convert(namespace, &txn)?;
    failpoint::reached("upgrade/converted");
    txn.commit().map_err(Fault::sqlite(CONVERT_ACTION))?;
    failpoint::reached("upgrade/committed");

    if let Some(row) = new_row {
        namespace.mode_file().write(row.word())?;
    }
    // The log now holds the whole database. If this fails, a later commit will checkpoint it.
    drop(conn.execute_batch("PRAGMA wal_checkpoint(PASSIVE)"));
    Ok(true)
}

/// Fails if the database is in an earlier format, and one of that release's processes has a session in it.
///
/// Heartbeats can't tell, because they're only in Redis while it's active. But every process of a workspace that isn't
/// shared uses this directory, so its lock file can.
///
/// # Errors
/// `Refused`, naming the processes.
pub fn ensure_stopped(namespace: &Namespace) -> Result<()> {
    if !namespace.has_earlier_schema()? {
        return Ok(());
    }

    let is_locked = |session: &_| sessions::liveness(namespace, session) == Liveness::Alive;
    let mut locked = sessions::locked_sessions(namespace);
    locked.retain(is_locked);

    let Some(earlier) = read_local_sessions(namespace)? else {
        return Ok(());
    };
    let mut running = processes::list(&earlier)?;
    running.retain(|process| {
        let liveness = process.identity.as_ref().map(process::is_alive);
        liveness == Some(Liveness::Alive) || locked.iter().any(|session| session.as_str() == process.session)
    });

    // The database lacks a session that's only just starting, or that's in Redis while the replica is incomplete.
    for session in locked {
        let key = (processes::SESSIONS.to_owned(), session.to_string());
        if !earlier.records.contains_key(&key) {
            running.push(Process {
                name: format!("the process with session {session}"),
                ..Process::default()
            });
        }
    }
    processes::ensure_none(&running)
}

/// Reads the sessions, including those in the journals. Returns `None` if they're on a shared server, or if another
/// process has just converted the database.
fn read_local_sessions(namespace: &Namespace) -> Result<Option<Earlier>> {
    let reader = namespace.open_reader()?;
    let txn = reader.begin_snapshot()?;
    let row = mode_row::read_any_schema(&txn)?;
    let mut earlier = earlier::read_tables(&txn, &[processes::SESSIONS.to_owned()])?;
    if earlier.schema == SCHEMA || row.as_ref().is_some_and(is_shared) {
        return Ok(None);
    }

    if let Some(row) = row.filter(|row| !is_restored(namespace, row)) {
        replay_journals(namespace, &row.begin_failover("", "").unwrap_or(row), &mut earlier)?;
    }
    Ok(Some(earlier))
}

/// Saves the URL that the first release used if it wasn't given one, unless another is known.
///
/// # Errors
/// `Unavailable` if the directory can't be read or written.
pub fn save_default_url(namespace: &Namespace) -> Result<()> {
    if !namespace.has_earlier_schema()? || namespace.redis_url()?.is_some() {
        return Ok(());
    }

    let has_used_redis = namespace.peek_mode_row()?.is_some_and(|row| row.instance.is_some());
    if has_used_redis && mode_row::is_first_release(namespace.database().reader()?.connection())? {
        namespace.save_redis_url(FIRST_RELEASE_REDIS_URL)?;
    }
    Ok(())
}

/// Returns whether SQLite is only active because it was converted before Redis, and not because of an outage.
#[must_use]
pub fn has_left_redis_to_convert(row: &ModeRow) -> bool {
    row.engine == ModeEngine::Sqlite && row.reason.as_deref() == Some(FAILOVER_REASON)
}

/// Deletes the copies that were kept when the database's contents were replaced. Returns whether there were any.
///
/// # Errors
/// `Unavailable` if a copy can't be deleted.
pub fn delete_backups(namespace: &Namespace) -> Result<bool> {
    let files = namespace.files();
    let had_earlier = copies::delete(&files.earlier_database)?;
    let had_lost = copies::delete(&files.lost_database)?;
    Ok(had_earlier || had_lost)
}

/// Replaces the tables, in the caller's transaction. Returns the mode row if it has to be published.
fn convert(namespace: &Namespace, txn: &Transaction<'_>) -> Result<Option<ModeRow>> {
    let old_row = mode_row::read_any_schema(txn)?;
    let tables = earlier::list_record_tables(txn)?;
    let mut earlier = earlier::read_all(txn, &tables)?;

    let new_row = match &old_row {
        // The journals and the word are from after the backup. Opening the workspace will begin an epoch after theirs.
        Some(row) if is_restored(namespace, row) => None,
        Some(row) => Some(choose_next_mode(namespace, row, &mut earlier)?),
        None => None,
    };
    let converted = earlier.upgrade()?;

    replace_tables(txn, &tables).map_err(Fault::sqlite(CONVERT_ACTION))?;
    write_contents(txn, converted)?;
    if let Some(row) = new_row.as_ref().or(old_row.as_ref()) {
        mode_row::write(txn, row)?;
    }
    if let Some(row) = new_row.as_ref().filter(|row| has_left_redis_to_convert(row)) {
        let mut rows = SqliteRows::new(txn);
        refresh_heartbeats(txn, &mut rows, &SystemClock::new().read(), row.epoch)?;
    }

    restore_stream_triggers(txn).map_err(Fault::sqlite(CONVERT_ACTION))?;
    Ok(new_row)
}

/// Replaces every table with an empty one, apart from the tasks' streams.
fn replace_tables(conn: &Connection, record_tables: &[String]) -> rusqlite::Result<()> {
    for table in record_tables.iter().map(String::as_str).chain(statements::OTHER_TABLES) {
        conn.execute_batch(&statements::drop_table(table))?;
    }
    schema::create_tables(conn)?;
    conn.pragma_update(None, "user_version", SCHEMA)
}

fn write_contents(txn: &Transaction<'_>, Converted { snapshot, events }: Converted) -> Result<()> {
    snapshot::write(txn, snapshot)?;
    let mut rows = SqliteRows::new(txn);
    events.iter().try_for_each(|event| rows.append(event))
}

/// The triggers were dropped along with the tables that they watch.
fn restore_stream_triggers(conn: &Connection) -> rusqlite::Result<()> {
    if conn.prepare(statements::STREAM_EXISTS)?.exists([])? {
        conn.execute_batch(statements::STREAM_TRIGGERS)?;
    }
    Ok(())
}

/// Returns the mode to use after the conversion.
///
/// The state in Redis is in the earlier format too, so SQLite takes over if it may, as it would in an outage. The
/// failback then converts Redis.
fn choose_next_mode(namespace: &Namespace, row: &ModeRow, earlier: &mut Earlier) -> Result<ModeRow> {
    let mut row = row.clone();
    if let Some(preparing) = row.begin_failover("", FAILOVER_REASON) {
        // The earlier release's processes stop acknowledging writes once they see this word.
        namespace.mode_file().write(preparing.word())?;
        row = ModeRow {
            reported_by: None,
            ..preparing
        };
    }

    let is_complete = replay_journals(namespace, &row, earlier)?;
    Ok(match (row.engine, row.phase) {
        // The data is in Redis, which has its own schema number and epoch.
        (ModeEngine::Redis, _) => row,
        // Redis may have what's missing, and `store use sqlite` will fetch it. The journals' remaining events are all
        // after the gap, so they're never applied.
        (ModeEngine::Sqlite, Phase::Preparing) if !is_complete => row,
        (ModeEngine::Sqlite, _) => activate_sqlite(row),
    })
}

/// If `row` describes a failover, applies the journaled events that the database lacks, up to the first gap. Returns
/// whether that has completed a failover.
fn replay_journals(namespace: &Namespace, row: &ModeRow, earlier: &mut Earlier) -> Result<bool> {
    let Some(epoch) = row.epoch_taken_over() else {
        return Ok(false);
    };

    let mut journaled = journal::read_all(namespace, epoch)?;
    let last = earlier.csn()?;
    let numbers = journaled.events.keys().map(|csn| (*csn, ())).collect();
    let gap = replica::continuation(last, numbers).err();

    journaled
        .events
        .retain(|csn, _| *csn > last && gap.is_none_or(|gap| *csn < gap.from));
    earlier.apply(journaled.events.into_values().collect(), &journaled.blobs)?;
    Ok(gap.is_none())
}

/// Returns a row that makes SQLite the active backend, in a new epoch.
fn activate_sqlite(row: ModeRow) -> ModeRow {
    let now_secs = SystemClock::new().read().wall / 1000;
    ModeRow {
        epoch: epoch_at(now_secs.saturating_sub(FIRST_EPOCH), Some(row.epoch)),
        engine: ModeEngine::Sqlite,
        phase: Phase::Serving,
        ..row
    }
}

/// Returns whether the database has been restored from a backup, because a later epoch has been active.
fn is_restored(namespace: &Namespace, row: &ModeRow) -> bool {
    let word = namespace.mode_word();
    word.is_some_and(|word| word.phase == Phase::Serving && word.epoch > row.epoch)
}

fn is_shared(row: &ModeRow) -> bool {
    row.engine == ModeEngine::Redis && row.owner.is_none()
}

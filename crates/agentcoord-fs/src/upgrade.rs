//! Converts a namespace that was written by an earlier release. The conversion itself is in
//! [`agentcoord_core::formats`].
//!
//! All the tables are replaced in one transaction, so the namespace is left unchanged if the process is killed or the
//! disk fills up. The earlier release can't read a converted namespace's mode, so it won't write to it.

use std::collections::BTreeMap;

use agentcoord_core::formats::{Earlier, Texts};
use agentcoord_core::ids::Epoch;
use agentcoord_core::machine::rows::Rows;
use agentcoord_core::mode::{FIRST_EPOCH, ModeEngine, ModeRow, Phase, epoch_at};
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::replica;
use agentcoord_core::time::Clock;
use agentcoord_core::{Result, failpoint};
use rusqlite::{OptionalExtension, Transaction, TransactionBehavior};

use crate::error::Fault;
use crate::failover::journal;
use crate::ipc::clock::SystemClock;
use crate::namespace::Namespace;
use crate::sqlite::connection::Durability;
use crate::sqlite::rows::SqliteRows;
use crate::sqlite::{copies, mode_row, schema, snapshot, statements};

/// The first release's default Redis URL.
const FIRST_RELEASE_REDIS_URL: &str = "redis://127.0.0.1:6379";

/// The reason that's recorded when SQLite takes over because the state in Redis is in an earlier release's format.
const FAILOVER_REASON: &str = "an earlier version of agentcoord has used this workspace";

const CONVERT_ACTION: &str = "convert the database from an earlier version's format";

/// The mode that a namespace has after the conversion.
struct NextMode {
    row: ModeRow,
    /// The blobs that were stored or deleted by events replayed from the journals.
    replayed_blobs: Texts,
}

impl NextMode {
    fn without_replay(row: ModeRow) -> Self {
        Self {
            row,
            replayed_blobs: Texts::default(),
        }
    }
}

/// Converts a namespace to the current format, if it was written by an earlier release. A copy of the old database is
/// kept next to the new one.
///
/// # Errors
/// `Unavailable` if the disk is full or another process is busy with the namespace, and `Corrupt` if a record can't be
/// read. Nothing is changed on error.
pub fn upgrade(namespace: &Namespace) -> Result<()> {
    if !namespace.database().exists()? || !namespace.database().reader()?.is_first_release()? {
        return Ok(());
    }

    let _mode_guard = namespace.mode_lock().lock()?;
    let _write_guard = namespace.database().lock_writes()?;
    // Another process may have converted it while we waited.
    if !namespace.database().reader()?.is_first_release()? {
        return Ok(());
    }

    tracing::warn!(
        namespace = namespace.name(),
        "converting the workspace from an earlier version's format"
    );

    let mut conn = namespace.database().connect(Durability::Power)?;
    copies::write(
        &conn,
        &namespace.files().earlier_database,
        "copy the database before converting it",
    )?;
    failpoint::reached("upgrade/copied");

    let txn = conn
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .map_err(Fault::sqlite(CONVERT_ACTION))?;
    convert(namespace, &txn)?;
    failpoint::reached("upgrade/converted");
    txn.commit().map_err(Fault::sqlite(CONVERT_ACTION))?;
    failpoint::reached("upgrade/committed");
    Ok(())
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

/// Replaces the tables, in the caller's transaction.
fn convert(namespace: &Namespace, txn: &Transaction<'_>) -> Result<()> {
    let run = |sql: &str| txn.execute_batch(sql).map_err(Fault::sqlite(CONVERT_ACTION));

    run(statements::RENAME_FIRST_RELEASE_COLUMN)?;
    let old_mode = mode_row::read(txn)?;
    let (mut earlier, tables) = read_old_tables(txn)?;
    let next_mode = match old_mode {
        Some(row) => Some(prepare_next_mode(namespace, row, &mut earlier)?),
        // No backend has been chosen yet.
        None => None,
    };
    let snapshot = earlier.upgrade()?;

    for table in statements::KEPT_TABLES {
        run(&statements::set_table_aside(table))?;
    }
    for table in &tables {
        run(&statements::drop_table(table))?;
    }

    schema::create_tables(txn).map_err(Fault::sqlite(CONVERT_ACTION))?;
    run(statements::ADD_UPGRADE_NOTICE)?;
    txn.pragma_update(None, "user_version", SCHEMA_AFTER_FIRST)
        .map_err(Fault::sqlite(CONVERT_ACTION))?;
    snapshot::write(txn, snapshot)?;
    for table in statements::KEPT_TABLES {
        run(&statements::restore_table(table))?;
    }

    match next_mode {
        Some(next_mode) => write_next_mode(txn, &next_mode),
        None => Ok(()),
    }
}

fn write_next_mode(txn: &Transaction<'_>, next_mode: &NextMode) -> Result<()> {
    let mut rows = SqliteRows::new(txn);
    for blob in &next_mode.replayed_blobs.stored {
        rows.put_blob(blob)?;
    }
    for name in &next_mode.replayed_blobs.gone {
        rows.delete_blob(name)?;
    }
    mode_row::write(txn, &next_mode.row)
}

/// Reads the records to convert, and the names of all the tables to replace.
fn read_old_tables(txn: &Transaction<'_>) -> Result<(Earlier, Vec<String>)> {
    let query = || {
        let mut names = txn.prepare(statements::LIST_FIRST_RELEASE_TABLES)?;
        let names: Vec<String> = names
            .query_map([], |row| row.get(0))?
            .collect::<rusqlite::Result<_>>()?;

        let mut records = BTreeMap::new();
        for table in names.iter().filter(|name| statements::holds_records(name)) {
            let mut pairs = txn.prepare(&statements::select_records(table))?;
            for pair in pairs.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))? {
                let (key, record): (String, Vec<u8>) = pair?;
                records.insert((table.clone(), key), record);
            }
        }

        let state = txn.query_row(statements::STATE_GET, [], |row| row.get(0)).optional()?;
        Ok((Earlier { state, records }, names))
    };
    Ok(query().map_err(Fault::sqlite("read the database"))?)
}

/// Returns the mode to use after the conversion. The state in Redis is in the earlier format too, so SQLite takes over
/// if this host has everything that Redis acknowledged. It later fails back to Redis, as it would after an outage.
///
/// If SQLite takes over, the journaled events that the database is missing are applied to `earlier`.
fn prepare_next_mode(namespace: &Namespace, row: ModeRow, earlier: &mut Earlier) -> Result<NextMode> {
    // A namespace that has used Redis but has no saved URL was using the first release's default.
    if row.instance.is_some() && namespace.redis_url()?.is_none() {
        namespace.save_redis_url(FIRST_RELEASE_REDIS_URL)?;
    }

    // Redis is active and this host has journaled its replies, so start a failover.
    if let Some(preparing) = row.begin_failover("", FAILOVER_REASON) {
        // The earlier release's processes stop acknowledging writes once they see this word.
        namespace.mode_file().write(preparing.word())?;
        let journaled_epoch = row.epoch;
        return replay_journals(namespace, row, journaled_epoch, earlier);
    }

    // The earlier release was in the middle of a failover, so finish it.
    if let Some(journaled_epoch) = row.epoch_taken_over() {
        return replay_journals(namespace, row, journaled_epoch, earlier);
    }

    let next_row = match (row.engine, row.phase) {
        // Clearing the run ID forces a check of the state in Redis.
        (ModeEngine::Redis, _) => ModeRow { run_id: None, ..row },
        // The state is still in Redis, and whoever started this switch can complete it.
        (ModeEngine::Sqlite, Phase::Preparing) => row,
        (ModeEngine::Sqlite, _) => activate_sqlite(row),
    };
    Ok(NextMode::without_replay(next_row))
}

/// Applies an epoch's journaled events to `earlier`, and returns a mode in which SQLite is active. If the journals have
/// a gap, nothing is applied, and the mode marks the replica as incomplete instead.
fn replay_journals(namespace: &Namespace, row: ModeRow, epoch: Epoch, earlier: &mut Earlier) -> Result<NextMode> {
    let journaled = journal::read_all(namespace, epoch)?;
    match replica::continuation(earlier.csn()?, journaled.events) {
        Ok(events) => {
            let replayed_blobs = earlier.apply(&events, &journaled.blobs)?;
            let row = activate_sqlite(ModeRow {
                reported_by: None,
                reason: Some(FAILOVER_REASON.to_owned()),
                ..row
            });
            Ok(NextMode { row, replayed_blobs })
        }
        // Redis may still have the missing events.
        Err(gap) => {
            tracing::warn!(%gap, "SQLite is missing some changes, so the workspace will be copied from Redis");
            Ok(NextMode::without_replay(ModeRow {
                replica_complete: false,
                run_id: None,
                ..row
            }))
        }
    }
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

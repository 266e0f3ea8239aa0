//! Converts a namespace that was written by an earlier release. The conversion itself is in
//! [`agentcoord_core::formats`].
//!
//! All the tables are replaced in one transaction, so the namespace is left unchanged if the process is killed or the
//! disk fills up. The earlier release can't read a converted namespace's mode, so it won't write to it.

use std::collections::BTreeMap;

use agentcoord_core::formats::{Earlier, Texts};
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
use crate::layout::Files;
use crate::namespace::Namespace;
use crate::sqlite::connection::Durability;
use crate::sqlite::rows::SqliteRows;
use crate::sqlite::{copies, mode_row, schema, snapshot, statements};

/// The first release's default Redis URL.
const FIRST_URL: &str = "redis://127.0.0.1:6379";

/// The reason that's recorded when SQLite takes over because the state in Redis is in an earlier release's format.
const REASON: &str = "an earlier version of agentcoord has used this workspace";

const CONVERT: &str = "convert the database from an earlier version's format";

/// Converts a namespace to the current format, if it was written by an earlier release. A copy of the old database is
/// kept next to the new one.
///
/// # Errors
/// `Unavailable` if the disk is full or another process is busy with the namespace, and `Corrupt` if a record can't be
/// read. Nothing is changed on error.
pub fn upgrade(namespace: &Namespace) -> Result<()> {
    if !namespace.database().exists()? || !namespace.database().reader()?.is_earlier()? {
        return Ok(());
    }
    let _mode = namespace.mode_lock().lock()?;
    let _turn = namespace.database().turn()?;
    // Another process may have converted it while we waited.
    if !namespace.database().reader()?.is_earlier()? {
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
        .map_err(Fault::sqlite(CONVERT))?;
    convert(namespace, &txn)?;
    failpoint::reached("upgrade/converted");
    txn.commit().map_err(Fault::sqlite(CONVERT))?;
    failpoint::reached("upgrade/committed");
    Ok(())
}

/// Deletes the copies that were kept when the database's contents were replaced. Returns whether there were any.
///
/// # Errors
/// `Unavailable` if a copy can't be deleted.
pub fn forget_earlier(namespace: &Namespace) -> Result<bool> {
    let Files {
        earlier_database,
        lost_database,
        ..
    } = namespace.files();
    Ok(copies::delete(earlier_database)? | copies::delete(lost_database)?)
}

/// Replaces the tables, in the caller's transaction.
fn convert(namespace: &Namespace, txn: &Transaction<'_>) -> Result<()> {
    let run = |sql: &str| txn.execute_batch(sql).map_err(Fault::sqlite(CONVERT));
    run(statements::EARLIER_MODE)?;
    let row = mode_row::read(txn)?;
    let (mut earlier, tables) = read(txn)?;
    let next = row.map(|row| next(namespace, row, &mut earlier)).transpose()?;
    let snapshot = earlier.upgrade()?;
    let kept = statements::KEPT_TABLES.map(statements::kept_table);
    kept.iter().try_for_each(|(aside, _)| run(aside))?;
    tables
        .iter()
        .try_for_each(|name| run(&statements::earlier_table(name).1))?;
    schema::create_tables(txn).map_err(Fault::sqlite(CONVERT))?;
    run(statements::ADVISE)?;
    txn.pragma_update(None, "user_version", SCHEMA_AFTER_FIRST)
        .map_err(Fault::sqlite(CONVERT))?;
    snapshot::write(txn, snapshot)?;
    kept.iter().try_for_each(|(_, back)| run(back))?;
    let Some((row, texts)) = next else { return Ok(()) };
    let mut rows = SqliteRows::new(txn);
    texts.stored.iter().try_for_each(|blob| rows.put_blob(blob))?;
    texts.gone.iter().try_for_each(|name| rows.delete_blob(name))?;
    mode_row::write(txn, &row)
}

/// Reads the records to convert, and the names of all the tables to replace.
fn read(txn: &Transaction<'_>) -> Result<(Earlier, Vec<String>)> {
    let query = || {
        let mut names = txn.prepare(statements::EARLIER_TABLES)?;
        let names: Vec<String> = names
            .query_map([], |row| row.get(0))?
            .collect::<rusqlite::Result<_>>()?;
        let mut records = BTreeMap::new();
        for table in names.iter().filter(|name| !statements::is_beside_records(name)) {
            let mut pairs = txn.prepare(&statements::earlier_table(table).0)?;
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
fn next(namespace: &Namespace, row: ModeRow, earlier: &mut Earlier) -> Result<(ModeRow, Texts)> {
    if row.instance.is_some() && namespace.redis_url()?.is_none() {
        namespace.keep_redis_url(FIRST_URL)?;
    }
    let epoch = epoch_at(
        (SystemClock::new().read().wall / 1000).saturating_sub(FIRST_EPOCH),
        Some(row.epoch),
    );
    let files = |row: ModeRow| ModeRow {
        epoch,
        engine: ModeEngine::Files,
        phase: Phase::Serving,
        ..row
    };
    let journaled = match row.begin_failover("", REASON) {
        // The earlier release's processes stop acknowledging writes once they see this word.
        Some(preparing) => {
            namespace.mode_file().write(preparing.word())?;
            Some(row.epoch)
        }
        None => row.epoch_taken_over(),
    };
    if let Some(of) = journaled {
        let found = journal::read_all(namespace, of)?;
        return match replica::continuation(earlier.csn()?, found.events) {
            Ok(events) => {
                let texts = earlier.apply(&events, &found.blobs)?;
                let row = ModeRow {
                    reported_by: None,
                    reason: Some(REASON.to_owned()),
                    ..row
                };
                Ok((files(row), texts))
            }
            // Redis may still have the missing events.
            Err(gap) => {
                tracing::warn!(%gap, "SQLite is missing some changes, so the workspace will be copied from Redis");
                Ok((
                    ModeRow {
                        replica_complete: false,
                        run_id: None,
                        ..row
                    },
                    Texts::default(),
                ))
            }
        };
    }
    let row = match (row.engine, row.phase) {
        // Clearing the run ID forces a check of the state in Redis.
        (ModeEngine::Redis, _) => ModeRow { run_id: None, ..row },
        // The state is still in Redis, and whoever started this switch can complete it.
        (ModeEngine::Files, Phase::Preparing) => row,
        (ModeEngine::Files, _) => files(row),
    };
    Ok((row, Texts::default()))
}

//! Converts a namespace that an earlier release has written. [`agentcoord_core::formats`] has the step itself.
//!
//! One transaction replaces all tables, so a program that is killed here, or finds the disk full, leaves the namespace
//! as it was. Programs of the earlier release cannot read the mode of a converted namespace, so they write nothing.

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

/// The Redis that the first release used when it was given no URL.
const FIRST_URL: &str = "redis://127.0.0.1:6379";

/// Why the files serve when an earlier release has used Redis: its state there is in its own format.
const REASON: &str = "an earlier version of agentcoord has used this workspace";

const CONVERT: &str = "convert the database from the format of an earlier version";

/// Converts a namespace to the present format, if an earlier release has written it. A copy of its database stays
/// beside it.
///
/// # Errors
/// `Unavailable` when the disk is full or another process is busy with the namespace; `Corrupt` when a record cannot be
/// read. On an error nothing has changed.
pub fn upgrade(namespace: &Namespace) -> Result<()> {
    if !namespace.database().exists()? || !namespace.database().reader()?.is_earlier()? {
        return Ok(());
    }
    let _mode = namespace.mode_lock().lock()?;
    let _turn = namespace.database().turn()?;
    // Another process may have done it meanwhile.
    if !namespace.database().reader()?.is_earlier()? {
        return Ok(());
    }
    tracing::warn!(
        namespace = namespace.name(),
        "converting the workspace from the format of an earlier version"
    );
    let mut conn = namespace.database().connect(Durability::Power)?;
    copies::write(
        &conn,
        &namespace.files().earlier_database,
        "copy the database before its conversion",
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

/// Deletes the copies that stay when the content of the database is replaced. Returns whether there was one.
///
/// # Errors
/// `Unavailable` when one cannot be deleted.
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

/// Reads the records that are to be converted, and the names of all tables that are replaced.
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
    Ok(query().map_err(Fault::sqlite("read the store"))?)
}

/// Returns the mode after the conversion. If this host has kept everything that Redis has acknowledged, its files take
/// over with it, because the state in Redis has the earlier format too. They return to Redis as after an outage.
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
        // Processes of the earlier release acknowledge nothing more once they see this word.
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
            // Redis may have what is missing here.
            Err(gap) => {
                tracing::warn!(%gap, "the files lack changes, so the workspace is copied from Redis");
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
        // Another run is a reason to look at the state in Redis.
        (ModeEngine::Redis, _) => ModeRow { run_id: None, ..row },
        // The state is still in Redis, and the person that has begun this switch can complete it.
        (ModeEngine::Files, Phase::Preparing) => row,
        (ModeEngine::Files, _) => files(row),
    };
    Ok((row, Texts::default()))
}

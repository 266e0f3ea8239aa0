//! Stores the mode row, which says which backend is active on this host. [`agentcoord_core::mode`] defines its meaning.

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{ModeEngine, ModeRow, Phase};
use agentcoord_core::{Error, Result};
use rusqlite::{Connection, OptionalExtension, Row, params};

use super::rows::to_i64;
use super::statements;
use crate::error::Fault;

/// Reads the row in the caller's transaction or snapshot. Returns `None` if no backend has been chosen yet.
pub(crate) fn read(conn: &Connection) -> Result<Option<ModeRow>> {
    query(conn, statements::MODE_GET)
}

/// Like [`read`], for a database that may not have been converted.
pub(crate) fn read_any_schema(conn: &Connection) -> Result<Option<ModeRow>> {
    if is_first_release(conn)? {
        query(conn, &statements::MODE_GET.replace("reported_by", "complainant"))
    } else {
        read(conn)
    }
}

pub(crate) fn is_first_release(conn: &Connection) -> Result<bool> {
    let found = conn.query_row(statements::IS_FIRST_RELEASE, [], |row| row.get(0));
    Ok(found.map_err(Fault::sqlite("read the database"))?)
}

fn query(conn: &Connection, sql: &str) -> Result<Option<ModeRow>> {
    let found = conn
        .prepare_cached(sql)
        .and_then(|mut statement| statement.query_row([], |row| Ok(decode(row))).optional())
        .map_err(Fault::sqlite("read the mode"))?;

    let corrupt = || Error::Corrupt {
        key: "mode".into(),
        source: None,
    };
    found.map(|row| row.ok_or_else(corrupt)).transpose()
}

fn decode(row: &Row<'_>) -> Option<ModeRow> {
    let number = |i: usize| u64::try_from(row.get::<_, i64>(i).ok()?).ok();
    let owner: Option<String> = row.get(11).ok()?;

    Some(ModeRow {
        epoch: Epoch(number(0)?),
        engine: ModeEngine::of_word(&row.get::<_, String>(1).ok()?)?,
        phase: Phase::of_word(&row.get::<_, String>(2).ok()?)?,
        attempt: number(3)?,
        reported_by: row.get(4).ok()?,
        reason: row.get(5).ok()?,
        run_id: row.get(6).ok()?,
        instance: row.get(7).ok()?,
        generation: number(8)?,
        replica_complete: row.get(9).ok()?,
        right_to_take_over: row.get(10).ok()?,
        owner: owner.map(|id| id.parse::<Id>()).transpose().ok()?,
    })
}

/// Writes the row, in the caller's transaction.
pub(crate) fn write(conn: &Connection, row: &ModeRow) -> Result<()> {
    let values = params![
        to_i64(row.epoch.0),
        row.engine.word(),
        row.phase.word(),
        to_i64(row.attempt),
        row.reported_by,
        row.reason,
        row.run_id,
        row.instance,
        to_i64(row.generation),
        row.replica_complete,
        row.right_to_take_over,
        row.owner.as_ref().map(Id::as_str),
    ];

    conn.execute(statements::MODE_PUT, values)
        .map_err(Fault::sqlite("write the mode"))?;
    Ok(())
}

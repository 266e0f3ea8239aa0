//! Exports and imports the whole state, for switching backends.

use agentcoord_core::Result;
use agentcoord_core::machine::rows::Rows;
use agentcoord_core::op::Blob;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::table::Table;
use rusqlite::Transaction;
use serde_bytes::ByteBuf;

use super::reads::Reader;
use super::rows::SqliteRows;
use super::statements;
use crate::error::Fault;

/// Returns everything in the database except the event log.
pub(crate) fn read(reader: &Reader) -> Result<Snapshot> {
    let rows = reader.dump()?;
    let records = rows
        .records
        .into_iter()
        .map(|((table, key), bytes)| (table, key, ByteBuf::from(bytes)))
        .collect();
    let blobs = rows
        .blobs
        .into_iter()
        .map(|(name, bytes)| (name, ByteBuf::from(bytes)))
        .collect();

    Ok(Snapshot {
        state: rows.state,
        records,
        blobs,
    })
}

/// Replaces everything in the database, in the caller's transaction.
pub(crate) fn write(txn: &Transaction<'_>, mut snapshot: Snapshot) -> Result<()> {
    // The index and counters are derived from the records instead of being copied, so they can't disagree.
    let derived = snapshot.derive()?;

    let clear = Table::ALL
        .into_iter()
        .map(|table| statements::table(table).clear.as_str())
        .chain(statements::CLEAR);
    for sql in clear {
        txn.execute(sql, []).map_err(Fault::sqlite("load the snapshot"))?;
    }

    let mut rows = SqliteRows::new(txn);
    for (table, key, record) in &snapshot.records {
        rows.put(*table, key, record)?;
    }
    for entry in &derived.entries {
        rows.enter(entry)?;
    }
    for (name, bytes) in snapshot.blobs {
        let bytes = bytes.into_vec();
        rows.put_blob(&Blob { name, bytes })?;
    }

    rows.set_state(&snapshot.state)?;
    rows.flush()
}

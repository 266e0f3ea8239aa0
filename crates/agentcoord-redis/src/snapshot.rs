//! Copies a generation's entire state out of Redis, for when SQLite doesn't have it. `failback_writer` copies in the
//! other direction.
//!
//! SCAN is only used here, for deleting keys and for listing namespaces, never during a normal operation.

use std::collections::BTreeMap;

use agentcoord_core::formats::{self, Earlier};
use agentcoord_core::record::State;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result, boxed};
use serde_bytes::ByteBuf;

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{KeyKind, Keys, STATE_FIELD};
use crate::routing::with_server;
use crate::wire::ServerConnection;

/// The number of keys per SCAN, and of values per pipeline.
const PAGE_SIZE: usize = 100;

/// Returns everything in a generation except the event log, in the current format. Raise the epoch first, so that no
/// transaction can write in the meantime.
///
/// # Errors
/// `Unavailable` if the request to Redis fails, and `Corrupt` if the shared state can't be decoded.
pub async fn read_snapshot(
    url: &RedisUrl,
    namespace: &str,
    generation: &str,
    deadlines: Deadlines,
) -> Result<Snapshot> {
    let keys = &Keys::new(namespace, generation)?;
    let exchange = |conn: ServerConnection| async move { read_all(&conn, keys).await };

    let raw = with_server(url, deadlines, exchange).await.map_err(Fault::into_error)?;
    raw.into_snapshot()
}

/// Encoded records, by table name and key.
type RawRecords = BTreeMap<(String, String), Vec<u8>>;

/// A generation's contents as they're stored, which may be in an earlier release's format.
#[derive(Default)]
struct RawSnapshot {
    /// The shared state, or `None` if the generation has none.
    state: Option<Vec<u8>>,
    records: RawRecords,
    blobs: BTreeMap<String, Vec<u8>>,
}

impl RawSnapshot {
    /// Decodes the contents, converting them to the current format if necessary.
    fn into_snapshot(self) -> Result<Snapshot> {
        let Self { state, records, blobs } = self;

        let mut snapshot = match state {
            Some(state) if formats::is_earlier(&state) => {
                let state = Some(state);
                Earlier { state, records }.upgrade()?
            }
            Some(state) => decode_current_format(&state, records)?,
            // Nothing has been written yet.
            None if records.is_empty() => Snapshot::default(),
            // There are records but no state, so part of the generation was flushed or deleted.
            None => {
                return Err(Error::Corrupt {
                    key: "shared state".to_owned(),
                    source: None,
                });
            }
        };

        snapshot.blobs = blobs.into_iter().map(|(name, bytes)| (name, bytes.into())).collect();
        Ok(snapshot)
    }
}

/// Builds a snapshot without blobs. Records in tables that this release doesn't know are left out.
fn decode_current_format(state: &[u8], records: RawRecords) -> Result<Snapshot> {
    let mut snapshot = Snapshot {
        state: State::decode(state, "shared state")?,
        ..Snapshot::default()
    };

    for ((table_name, key), bytes) in records {
        if let Some(table) = Table::parse(&table_name) {
            snapshot.records.push((table, key, ByteBuf::from(bytes)));
        }
    }
    Ok(snapshot)
}

/// Reads a generation. Its state and some of its records are fields of the hot hash, and every other record or blob has
/// a key of its own.
#[boxed]
async fn read_all(conn: &ServerConnection, keys: &Keys) -> Result<RawSnapshot, Fault> {
    let mut raw = read_hot_hash(conn, keys).await?;

    let mut cursor = Cursor::new(keys.pattern());
    while let Some(names) = cursor.next(conn).await? {
        read_page(conn, keys, &names, &mut raw).await?;
    }
    Ok(raw)
}

/// Reads the shared state, and the records that are stored next to it.
async fn read_hot_hash(conn: &ServerConnection, keys: &Keys) -> Result<RawSnapshot, Fault> {
    type Fields = Vec<(String, Vec<u8>)>;

    // The hash may be large, so it's read as a page, which has a longer timeout than a single command.
    let (fields,): (Fields,) = conn.send_page(redis::pipe().hgetall(keys.hot())).await?;

    let mut raw = RawSnapshot::default();
    for (field, bytes) in fields {
        if let Some(table_and_key) = Keys::parse_field(&field) {
            raw.records.insert(table_and_key, bytes);
        } else if field == STATE_FIELD {
            raw.state = Some(bytes);
        }
    }
    Ok(raw)
}

/// Reads the records and blobs among `names` into `raw`, in one round trip. Skips other keys, such as the index.
async fn read_page(conn: &ServerConnection, keys: &Keys, names: &[String], raw: &mut RawSnapshot) -> Result<(), Fault> {
    let mut pipe = redis::pipe();
    let mut kinds = Vec::new();
    for name in names {
        if let Some(kind) = keys.parse(name) {
            pipe.get(name);
            kinds.push(kind);
        }
    }
    if kinds.is_empty() {
        return Ok(());
    }

    let values: Vec<Option<Vec<u8>>> = conn.send_page(&pipe).await?;
    for (kind, value) in kinds.into_iter().zip(values) {
        // A key has no value if it was deleted after SCAN found it.
        let Some(bytes) = value else { continue };
        match kind {
            KeyKind::Record(table, key) => raw.records.insert((table, key), bytes),
            KeyKind::Blob(name) => raw.blobs.insert(name, bytes),
        };
    }
    Ok(())
}

/// Iterates over the keys that match a pattern, using SCAN.
pub(crate) struct Cursor {
    pattern: String,
    /// Where the next SCAN continues, or `None` once the scan is complete.
    position: Option<u64>,
    /// Roughly how many keys the server examines for each batch.
    pub(crate) page_size: usize,
}

impl Cursor {
    /// Creates a cursor over all keys that match a pattern.
    pub(crate) fn new(pattern: String) -> Self {
        Self {
            pattern,
            position: Some(0),
            page_size: PAGE_SIZE,
        }
    }

    /// Returns the next batch of keys, which may be empty, or `None` once the scan is complete.
    pub(crate) async fn next(&mut self, conn: &ServerConnection) -> Result<Option<Vec<String>>, Fault> {
        let Some(position) = self.position else { return Ok(None) };

        let mut command = redis::cmd("SCAN");
        command
            .arg(position)
            .arg("MATCH")
            .arg(&self.pattern)
            .arg("COUNT")
            .arg(self.page_size);
        let (next, names): (u64, Vec<String>) = conn.call(&command).await?;

        // Redis marks the end of a scan by returning to position 0.
        self.position = (next != 0).then_some(next);
        Ok(Some(names))
    }
}

//! Copies a generation's entire state out of Redis, for when SQLite doesn't have it. `failback_writer` copies in the
//! other direction.
//!
//! SCAN is only used here, for deleting keys and for listing namespaces, never during a normal operation.

use agentcoord_core::formats::{Earlier, newer_schema_error};
use agentcoord_core::ids::Csn;
use agentcoord_core::record::{SCHEMA, State};
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result, boxed};
use redis::Value;

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{KeyKind, Keys, STATE_FIELD};
use crate::log_reader;
use crate::namespace::read_schemas;
use crate::routing::with_server;
use crate::wire::ServerConnection;

/// The number of keys per SCAN, and of values per pipeline.
const PAGE_SIZE: usize = 100;
/// The number of keys per SCAN if their values aren't read, and of events per page.
const LARGE_PAGE_SIZE: usize = 1_000;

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

    let stored = with_server(url, deadlines, exchange).await.map_err(Fault::into_error)?;
    match stored.schema {
        SCHEMA => decode_current_format(stored),
        ..SCHEMA => Ok(stored.upgrade()?.snapshot),
        newer => Err(newer_schema_error("this workspace", newer)),
    }
}

/// Decodes a generation that needs no conversion. Records in tables that this release doesn't know are left out.
fn decode_current_format(stored: Earlier) -> Result<Snapshot> {
    let state = match stored.state {
        Some(state) => State::decode(&state, "shared state")?,
        // Nothing has been written yet.
        None if stored.records.is_empty() => State::default(),
        // There are records but no state, so part of the generation was flushed or deleted.
        None => {
            return Err(Error::Corrupt {
                key: "shared state".to_owned(),
                source: None,
            });
        }
    };

    let records = stored.records.into_iter();
    let blobs = stored.blobs.into_iter();
    Ok(Snapshot {
        state,
        records: records
            .filter_map(|((table, key), bytes)| Some((Table::parse(&table)?, key, bytes.into())))
            .collect(),
        blobs: blobs.map(|(name, bytes)| (name, bytes.into())).collect(),
    })
}

/// Reads a generation as it's stored, without its event log. Its state and some of its records are fields of the hot
/// hash, and every other record or blob has a key of its own.
#[boxed]
pub(crate) async fn read_all(conn: &ServerConnection, keys: &Keys) -> Result<Earlier, Fault> {
    let mut raw = read_hot_hash(conn, keys).await?;

    let mut cursor = Cursor::new(keys.pattern());
    while let Some(names) = cursor.next(conn).await? {
        read_page(conn, keys, &names, &mut raw).await?;
    }
    Ok(raw)
}

/// Reads a generation's encoded events, oldest first.
#[boxed]
pub(crate) async fn read_events(conn: &ServerConnection, keys: &Keys) -> Result<Vec<Vec<u8>>, Fault> {
    let mut events = Vec::new();
    let mut after = Csn(0);

    loop {
        let mut pipe = redis::pipe();
        log_reader::add_read(&mut pipe, keys, after, LARGE_PAGE_SIZE);
        let (reply,): (Value,) = conn.send_page(&pipe).await?;

        let page = log_reader::decode_events(reply)?;
        let Some(last) = page.last() else { return Ok(events) };
        after = last.csn;
        events.extend(page.into_iter().map(|logged| logged.event));
    }
}

/// Reads the schema number, the shared state, and the records that are stored next to it.
pub(crate) async fn read_hot_hash(conn: &ServerConnection, keys: &Keys) -> Result<Earlier, Fault> {
    type Fields = Vec<(String, Vec<u8>)>;

    // The hash may be large, so it's read as a page, which has a longer timeout than a single command.
    let (fields,): (Fields,) = conn.send_page(redis::pipe().hgetall(keys.hot())).await?;

    let mut raw = Earlier {
        schema: read_schemas(conn, &keys.meta()).await?.of(keys.generation()),
        ..Earlier::default()
    };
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
pub(crate) async fn read_page(
    conn: &ServerConnection,
    keys: &Keys,
    names: &[String],
    raw: &mut Earlier,
) -> Result<(), Fault> {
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

    /// Like [`Cursor::new`], for a caller that won't read the keys' values.
    pub(crate) fn with_large_pages(pattern: String) -> Self {
        Self {
            page_size: LARGE_PAGE_SIZE,
            ..Self::new(pattern)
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

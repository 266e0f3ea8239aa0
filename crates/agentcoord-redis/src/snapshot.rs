//! Copies a generation's entire state out of Redis, for when SQLite doesn't have it. `failback_writer` copies in the
//! other direction.
//!
//! SCAN is only used here, for deleting keys and for listing namespaces, never during a normal operation.

use std::collections::BTreeMap;

use agentcoord_core::formats::{self, Earlier};
use agentcoord_core::op::decode;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result, boxed};
use serde_bytes::ByteBuf;

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{KeyKind, Keys, STATE_FIELD};
use crate::wire::{ServerConnection, with_server};

/// The number of keys per SCAN, and of values per pipeline.
const PAGE_SIZE: usize = 100;

/// Returns everything in a generation except the event log, in the current format. Raise the epoch first, so that no
/// step can write in the meantime.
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

/// A generation's contents as they're stored, which may be in an earlier release's format.
#[derive(Default)]
struct RawSnapshot {
    state: Option<Vec<u8>>,
    records: BTreeMap<(String, String), Vec<u8>>,
    blobs: BTreeMap<String, Vec<u8>>,
}

impl RawSnapshot {
    fn into_snapshot(self) -> Result<Snapshot> {
        let Self { state, records, blobs } = self;
        let snapshot = match state {
            // Part of the generation was flushed or deleted.
            None if !records.is_empty() => {
                return Err(Error::Corrupt {
                    key: "shared state".to_owned(),
                    source: None,
                });
            }
            None => Snapshot::default(),
            Some(state) if formats::is_earlier(&state) => Earlier {
                state: Some(state),
                records,
            }
            .upgrade()?,
            Some(state) => {
                let parse_record = |((table, key), bytes): ((String, String), Vec<u8>)| {
                    Some((Table::parse(&table)?, key, ByteBuf::from(bytes)))
                };
                let records = records.into_iter().filter_map(parse_record).collect();
                Snapshot {
                    state: decode(&state, "shared state")?,
                    records,
                    ..Snapshot::default()
                }
            }
        };

        Ok(Snapshot {
            blobs: blobs.into_iter().map(|(name, bytes)| (name, bytes.into())).collect(),
            ..snapshot
        })
    }
}

#[boxed]
async fn read_all(conn: &ServerConnection, keys: &Keys) -> Result<RawSnapshot, Fault> {
    let mut raw = RawSnapshot::default();

    let (fields,): (Vec<(String, Vec<u8>)>,) = conn.send_page(redis::pipe().hgetall(keys.hot())).await?;
    for (field, bytes) in fields {
        if let Some(record) = Keys::parse_field(&field) {
            raw.records.insert(record, bytes);
        } else if field == STATE_FIELD {
            raw.state = Some(bytes);
        }
    }

    let mut cursor = Cursor::new(keys.pattern());
    while let Some(names) = cursor.next(conn).await? {
        let stored: Vec<(String, KeyKind)> = names
            .into_iter()
            .filter_map(|name| keys.parse(&name).map(|stored| (name, stored)))
            .collect();
        if stored.is_empty() {
            continue;
        }

        let mut pipe = redis::pipe();
        for (name, _) in &stored {
            pipe.get(name);
        }
        let values: Vec<Option<Vec<u8>>> = conn.send_page(&pipe).await?;

        for ((_, stored), bytes) in stored.into_iter().zip(values) {
            // The key was deleted after SCAN found it.
            let Some(bytes) = bytes else { continue };
            match stored {
                KeyKind::Record(table, key) => raw.records.insert((table, key), bytes),
                KeyKind::Blob(name) => raw.blobs.insert(name, bytes),
            };
        }
    }

    Ok(raw)
}

/// Iterates over the keys of a generation with SCAN.
pub(crate) struct Cursor {
    pattern: String,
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

        self.position = (next != 0).then_some(next);
        Ok(Some(names))
    }
}

//! The formats of earlier releases, and the chain of pure functions that converts them to today's.
//!
//! A backend reads everything into an [`Earlier`] without interpreting it, calls [`Earlier::upgrade`], and stores the
//! result in a new epoch. No other code knows an old format.

mod first;
pub mod processes;
mod second;

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::{Error, Result};
use crate::ids::Csn;
use crate::op::decode;
use crate::record::{Event, SCHEMA};
use crate::replica::Logged;
use crate::snapshot::Snapshot;

/// The policy of the refusal to use a workspace that hasn't been converted.
pub const EARLIER_SCHEMA: &str = "earlier_schema";
/// The policy of the refusal to convert a workspace that an earlier release is still using.
pub const EARLIER_PROCESSES: &str = "earlier_processes";
/// The policy of the refusal to convert a workspace in a process that has no time for it.
pub const CONVERSION_DEFERRED: &str = "conversion_deferred";

/// Everything that an earlier release stored, in its original format.
#[derive(Clone, Debug, Default)]
pub struct Earlier {
    /// The schema number that it was stored with.
    pub schema: u32,
    /// The shared state, or `None` before the first transaction.
    pub state: Option<Vec<u8>>,
    /// Records, by table name and key.
    pub records: BTreeMap<(String, String), Vec<u8>>,
    /// Blobs, by name.
    pub blobs: BTreeMap<String, Vec<u8>>,
    /// The encoded events, oldest first.
    pub events: Vec<Vec<u8>>,
}

/// Everything that an earlier release stored, in today's format.
#[derive(Clone, Debug, Default)]
pub struct Converted {
    /// The state, and all the records and blobs.
    pub snapshot: Snapshot,
    /// The event log, oldest first.
    pub events: Vec<Event>,
}

/// The part of an event that a replica applies. The other fields are only read in order to skip them.
#[derive(Deserialize)]
struct Changes {
    _csn: IgnoredAny,
    _at: IgnoredAny,
    _client: IgnoredAny,
    _request: IgnoredAny,
    _actor: IgnoredAny,
    _verb: IgnoredAny,
    _wakes: IgnoredAny,
    images: Vec<(String, String, serde_bytes::ByteBuf)>,
    texts: Vec<String>,
    gone: Vec<String>,
}

impl Earlier {
    /// Returns the number of the last event reflected in the records, or 0 before the first transaction.
    ///
    /// # Errors
    /// `Corrupt` if the shared state can't be decoded.
    pub fn csn(&self) -> Result<Csn> {
        Ok(processes::decode_state(self)?.map_or(Csn(0), |state| state.csn))
    }

    /// Applies the next events from a failover's journals, and appends them to the log. `blobs` holds the journals'
    /// blobs, by name.
    ///
    /// # Errors
    /// `Corrupt` if an event can't be decoded.
    pub fn apply(&mut self, events: Vec<Logged>, blobs: &HashMap<String, Vec<u8>>) -> Result<()> {
        for logged in events {
            let changes: Changes = decode(&logged.event, &format!("event {}", logged.csn))?;
            for (table, key, record) in changes.images {
                if record.is_empty() {
                    self.records.remove(&(table, key));
                } else {
                    self.records.insert((table, key), record.into_vec());
                }
            }

            for name in changes.texts {
                if let Some(bytes) = blobs.get(&name) {
                    self.blobs.insert(name, bytes.clone());
                }
            }
            for name in &changes.gone {
                self.blobs.remove(name);
            }

            self.events.push(logged.event);
            self.state = Some(logged.state);
        }
        Ok(())
    }

    /// Converts everything to today's format.
    ///
    /// # Errors
    /// `Corrupt`, with the record's key, if a record is unreadable.
    pub fn upgrade(self) -> Result<Converted> {
        let Some(state) = &self.state else {
            if self.records.is_empty() {
                return Ok(Converted::default());
            }
            return Err(Error::corrupt(
                "shared state",
                "it's missing, although there are records",
            ));
        };

        // The second format began with the same schema number as the first, whose state has one more field.
        let is_first = first::State::decode(state).is_ok();
        match self.schema {
            1 | 2 if is_first => second::upgrade(first::upgrade(self)?),
            1 | 2 => second::upgrade(self),
            other => Err(Error::corrupt(
                "schema",
                format!("no release has used the number {other}"),
            )),
        }
    }
}

/// Builds the error for data with a schema number that's higher than [`SCHEMA`]. `place` says where it's stored.
#[must_use]
pub fn newer_schema_error(place: &str, schema: u32) -> Error {
    Error::Refused {
        policy: "newer_schema",
        reason: format!(
            "a newer version wrote {place} (schema {schema}, but this version only supports up to {SCHEMA}); upgrade \
             agentcoord"
        ),
    }
}

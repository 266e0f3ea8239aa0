//! The formats of earlier releases, and the step from each to the present one.
//!
//! An engine reads everything as it is stored, calls [`Earlier::upgrade`], and stores the result in a new epoch. A
//! release that changes the format adds its step here: a module that knows the old records, and only what differs.

mod first;

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::Result;
use crate::ids::Csn;
use crate::op::{Blob, decode};
use crate::replica::Logged;
use crate::snapshot::Snapshot;

/// Checks whether an encoded shared state is that of an earlier release.
#[must_use]
pub fn is_earlier(state: &[u8]) -> bool {
    // The present state has one field less, so it cannot be read as an earlier one.
    first::State::decode(state).is_ok()
}

/// Everything that an earlier release has stored, as it has stored it.
#[derive(Clone, Debug)]
pub struct Earlier {
    /// The shared state; none before the first step.
    pub state: Option<Vec<u8>>,
    /// Records by the name of their table and their key.
    pub records: BTreeMap<(String, String), Vec<u8>>,
}

/// Texts that events have stored, and the names of those that they have deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Texts {
    /// Those that were stored.
    pub stored: Vec<Blob>,
    /// Those that were deleted.
    pub gone: Vec<String>,
}

/// The part of an event that a replica applies. Its other fields are read to find the next one.
#[derive(Deserialize)]
struct Event {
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
    /// Reads the number of the last event that the records contain; 0 before the first step.
    ///
    /// # Errors
    /// `Corrupt`.
    pub fn csn(&self) -> Result<Csn> {
        self.state
            .as_ref()
            .map_or(Ok(Csn(0)), |state| Ok(first::State::decode(state)?.csn()))
    }

    /// Applies events that follow the last one, and returns their texts. `blobs` has those that are known, by name.
    ///
    /// # Errors
    /// `Corrupt`.
    pub fn apply(&mut self, events: &[Logged], blobs: &HashMap<String, Vec<u8>>) -> Result<Texts> {
        let mut texts = Texts::default();
        for logged in events {
            let event: Event = decode(&logged.event, &format!("event {}", logged.csn))?;
            for (table, key, record) in event.images {
                if record.is_empty() {
                    self.records.remove(&(table, key));
                } else {
                    self.records.insert((table, key), record.into_vec());
                }
            }
            let known = |name| {
                blobs.get(&name).map(|bytes| Blob {
                    name,
                    bytes: bytes.clone(),
                })
            };
            texts.stored.extend(event.texts.into_iter().filter_map(known));
            texts.gone.extend(event.gone);
            self.state = Some(logged.state.clone());
        }
        Ok(texts)
    }

    /// Converts everything to the present format. The texts keep their names, so they are not part of it.
    ///
    /// # Errors
    /// `Corrupt` when a record is unreadable, with its key.
    pub fn upgrade(self) -> Result<Snapshot> {
        let Some(state) = &self.state else {
            return Ok(Snapshot::default());
        };
        let state = first::State::decode(state)?;
        let (state, records) = first::upgrade(state, self.records)?;
        Ok(Snapshot {
            state,
            records,
            blobs: Vec::new(),
        })
    }
}

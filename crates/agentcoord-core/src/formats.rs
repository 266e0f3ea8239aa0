//! The formats of earlier releases, and the first release's migration to the current one.
//!
//! A backend reads everything as stored, calls [`Earlier::upgrade`], and stores the result in a new epoch, without the
//! event log. No later format is converted in bulk: a release that changes one keeps the old form's reader here.

mod first;
pub(crate) mod groups;
#[doc(hidden)]
pub mod lost_result;
mod reason;

use std::collections::{BTreeMap, HashMap};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::error::Result;
use crate::ids::Csn;
use crate::op::{Blob, decode};
use crate::replica::Logged;
use crate::snapshot::Snapshot;

/// Returns whether an encoded shared state was written by an earlier release.
#[must_use]
pub fn is_earlier(state: &[u8]) -> bool {
    // The current state has one field fewer, so it can't be decoded as an earlier one.
    first::State::decode(state).is_ok()
}

/// Everything that an earlier release stored, in its original format.
#[derive(Clone, Debug)]
pub struct Earlier {
    /// The shared state, or `None` before the first transaction.
    pub state: Option<Vec<u8>>,
    /// Records, by table name and key.
    pub records: BTreeMap<(String, String), Vec<u8>>,
}

/// The blobs that a series of events stored or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Texts {
    /// The blobs that were stored.
    pub stored: Vec<Blob>,
    /// The names of the blobs that were deleted.
    pub gone: Vec<String>,
}

/// The part of an event that a replica applies. The other fields are only read in order to skip them.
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
    /// Returns the number of the last event reflected in the records, or 0 before the first transaction.
    ///
    /// # Errors
    /// `Corrupt` if the shared state can't be decoded.
    pub fn csn(&self) -> Result<Csn> {
        match &self.state {
            Some(state) => Ok(first::State::decode(state)?.csn()),
            None => Ok(Csn(0)),
        }
    }

    /// Applies the next events, and returns the blobs that they stored or deleted. `blobs` holds the known blobs, by
    /// name.
    ///
    /// # Errors
    /// `Corrupt` if an event can't be decoded.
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

            for name in event.texts {
                if let Some(bytes) = blobs.get(&name).cloned() {
                    texts.stored.push(Blob { name, bytes });
                }
            }
            texts.gone.extend(event.gone);
            self.state = Some(logged.state.clone());
        }
        Ok(texts)
    }

    /// Converts everything to the current format. Blobs keep their names, so they aren't included.
    ///
    /// # Errors
    /// `Corrupt`, with the record's key, if a record is unreadable.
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

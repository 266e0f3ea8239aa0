//! Replicates another backend's state by applying its events in order.
//!
//! An event carries the new version of every record that its transaction changed, and the resulting shared state.
//! Applying one doesn't involve the rules at all: we just write the records and update the data derived from them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::ids::Csn;
use crate::machine::rows::Rows;
use crate::op::{Blob, decode};
use crate::record::{Event, Image, State};
use crate::snapshot::entries_of;
use crate::table::Entry;

/// An event from a backend's log and the resulting shared state, both encoded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logged {
    /// Its position in the log.
    pub csn: Csn,
    /// The [`Event`].
    #[serde(with = "serde_bytes")]
    pub event: Vec<u8>,
    /// The [`State`].
    #[serde(with = "serde_bytes")]
    pub state: Vec<u8>,
}

impl Logged {
    /// Decodes the event.
    ///
    /// # Errors
    /// Returns `Corrupt` if the event can't be decoded.
    pub fn event(&self) -> Result<Event> {
        decode(&self.event, &format!("event {}", self.csn))
    }
}

/// A response, together with the part of the log that produced it or that it may have observed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WithLog<T> {
    /// The response.
    pub answer: T,
    /// The last event that was already known. `events` starts right after it.
    pub after: Csn,
    /// Every event up to the last one that the response observed, with no gaps.
    pub events: Vec<Logged>,
}

/// A range of events that's missing from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("changes {from} to {to} are missing")]
pub struct Gap {
    /// The first missing event.
    pub from: Csn,
    /// The last missing event.
    pub to: Csn,
}

impl Gap {
    /// Returns the gap that caused an error, if that was the cause.
    #[must_use]
    pub fn from_error(error: &Error) -> Option<Self> {
        std::error::Error::source(error)?.downcast_ref().copied()
    }
}

/// Returns the events in `found` that follow `last`, in order. Journals and logs overlap, so earlier events are
/// skipped.
///
/// # Errors
/// Returns the first gap, since no events after it can be applied.
pub fn continuation<T>(last: Csn, found: BTreeMap<Csn, T>) -> std::result::Result<Vec<T>, Gap> {
    let mut next = last.0 + 1;
    let mut events = Vec::new();

    for (csn, event) in found {
        if csn <= last {
            continue;
        }
        if csn.0 != next {
            return Err(Gap {
                from: Csn(next),
                to: Csn(csn.0 - 1),
            });
        }
        events.push(event);
        next += 1;
    }
    Ok(events)
}

/// Applies the next event. `blob` looks up a blob that the event stored, and returns `None` if a later event has
/// deleted it.
///
/// # Errors
/// Returns `Corrupt` if the event can't be decoded or isn't the next in sequence.
pub fn apply(
    rows: &mut dyn Rows,
    logged: &Logged,
    mut blob: impl FnMut(&str) -> Result<Option<Vec<u8>>>,
) -> Result<()> {
    let event = logged.event()?;
    let state = State::decode(&logged.state, &format!("the state after event {}", logged.csn))?;

    let last = rows.state()?.csn;
    // An event only has the records that its transaction changed, so applying one after a gap would silently leave
    // other records out of date.
    if event.csn.0 != last.0 + 1 || state.csn != event.csn {
        return Err(Error::corrupt(
            format!("event {}", event.csn),
            format!("the replica's last event is {last}"),
        ));
    }

    for image in &event.images {
        apply_image(rows, image)?;
    }
    for name in &event.texts {
        if let Some(bytes) = blob(name)? {
            rows.put_blob(&Blob {
                name: name.clone(),
                bytes,
            })?;
        }
    }
    for name in &event.gone {
        rows.delete_blob(name)?;
    }

    // Keep the same event numbers, so that followers can continue after a failover to SQLite.
    rows.append(&event)?;
    rows.set_state(&state)
}

/// Writes one record and updates its index entries. The counters come with the state, so they aren't derived here.
fn apply_image(rows: &mut dyn Rows, image: &Image) -> Result<()> {
    let before = rows.get(image.table, &image.key)?;
    let after = (!image.record.is_empty()).then_some(&image.record);

    let mut delta: BTreeMap<Entry, i8> = BTreeMap::new();
    for (record, sign) in [(before.as_ref(), -1), (after, 1)] {
        let Some(record) = record else { continue };
        for entry in entries_of(image.table, &image.key, record)? {
            *delta.entry(entry).or_default() += sign;
        }
    }

    match after {
        Some(record) => rows.put(image.table, &image.key, record)?,
        None => rows.delete(image.table, &image.key)?,
    }
    for (entry, sign) in delta {
        match sign {
            1.. => rows.enter(&entry)?,
            0 => {}
            ..0 => rows.remove(&entry)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continuation_skips_known_events_and_reports_gaps() {
        let found = |csns: &[u64]| csns.iter().map(|n| (Csn(*n), *n)).collect::<BTreeMap<_, _>>();
        assert_eq!(continuation(Csn(2), found(&[1, 2, 3, 4])), Ok(vec![3, 4]));
        assert_eq!(continuation(Csn(2), found(&[1])), Ok(Vec::new()));
        assert_eq!(
            continuation(Csn(2), found(&[3, 6])),
            Err(Gap {
                from: Csn(4),
                to: Csn(5)
            })
        );
    }
}

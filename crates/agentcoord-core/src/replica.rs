//! A replica of another engine's state: its events, applied to rows in order.
//!
//! An event carries the new form of every record that its step touched, and the shared state after it. Applying it
//! therefore needs no rule: records are put, and what is derived from them follows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::ids::Csn;
use crate::machine::rows::Rows;
use crate::op::{Blob, decode};
use crate::record::{Event, State};
use crate::snapshot::entries_of;
use crate::table::Entry;

/// An event as it stands in the log of its engine, and the shared state after it. Both are encoded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logged {
    /// Its place in the log.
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
    /// `Corrupt`.
    pub fn event(&self) -> Result<Event> {
        decode(&self.event, &format!("event {}", self.csn))
    }
}

/// An answer with the part of the log that made it, or that it may have seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WithLog<T> {
    /// The answer.
    pub answer: T,
    /// The last event that was known before. The events begin after it.
    pub after: Csn,
    /// The events up to what the answer saw, without a gap.
    pub events: Vec<Logged>,
}

/// Events that are missing between others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("changes {from} to {to} are missing")]
pub struct Gap {
    /// The first one.
    pub from: Csn,
    /// The last one.
    pub to: Csn,
}

impl Gap {
    /// Finds the gap that is the cause of a failure, if one is.
    #[must_use]
    pub fn behind(error: &Error) -> Option<Self> {
        std::error::Error::source(error)?.downcast_ref().copied()
    }
}

/// Selects the found events that continue a log that ends with `last`, in order. Journals and logs overlap, so earlier
/// ones are skipped.
///
/// # Errors
/// The first gap. Events after it cannot be applied.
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

/// Applies the event that follows the last one. `blob` finds a text that the event has stored. When it finds none, a
/// later event has deleted the text.
///
/// # Errors
/// `Corrupt` for an event that cannot be decoded, or is not the next one.
pub fn apply(
    rows: &mut dyn Rows,
    logged: &Logged,
    mut blob: impl FnMut(&str) -> Result<Option<Vec<u8>>>,
) -> Result<()> {
    let event = logged.event()?;
    let state: State = decode(&logged.state, &format!("the state after event {}", logged.csn))?;
    let last = rows.state()?.csn;
    // An event has only the records that its step has changed. After a gap, the others would stay old, and nothing
    // would show it.
    if event.csn.0 != last.0 + 1 || state.csn != event.csn {
        return Err(Error::corrupt(
            format!("event {}", event.csn),
            format!("the replica ends with {last}"),
        ));
    }
    for image in &event.images {
        // The counters come with the state, so only index entries are derived here.
        let mut delta: BTreeMap<Entry, i8> = BTreeMap::new();
        let before = rows.get(image.table, &image.key)?;
        let after = (!image.record.is_empty()).then_some(&image.record);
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
    // Followers of the log go on under the same numbers when the files take over.
    rows.append(&event)?;
    rows.set_state(&state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continuation_skips_what_is_known_and_names_a_gap() {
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

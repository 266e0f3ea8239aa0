//! A namespace's entire state as plain data, for moving it to another backend or rebuilding derived data.
//!
//! Only primary records are included. Index entries and counters are derived from them at the destination, so a
//! snapshot can't carry over a bad index.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::op::decode;
use crate::record::{Counts, State, with_all_records};
use crate::table::{Entry, Record, Table};
use crate::time::NEVER;

/// All of a namespace's primary records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The shared state. [`Snapshot::derive`] recomputes its derived fields.
    pub state: State,
    /// The encoded records, as `(table, key, bytes)`.
    pub records: Vec<(Table, String, serde_bytes::ByteBuf)>,
    /// The blobs, as `(name, bytes)`.
    pub blobs: Vec<(String, serde_bytes::ByteBuf)>,
}

/// The data that's derived from records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Derived {
    /// All index entries.
    pub entries: BTreeSet<Entry>,
    /// All counters.
    pub counts: Counts,
}

impl Derived {
    /// Adds one record's index entries and counts.
    ///
    /// # Errors
    /// Returns `Corrupt` if the record can't be decoded.
    pub fn add(&mut self, table: Table, key: &str, record: &[u8]) -> Result<()> {
        let mut entries = Vec::new();
        derive_record(table, key, record, &mut entries, &mut self.counts)?;
        self.entries.extend(entries);
        Ok(())
    }

    /// Returns the time of the first entry in an index that's sorted by time.
    fn earliest_deadline(&self, index: &str) -> u64 {
        let first = self.entries.iter().find(|entry| entry.parts().first() == Some(&index));
        first
            .and_then(|entry| entry.parts().get(1)?.parse().ok())
            .unwrap_or(NEVER)
    }
}

/// Derives one record's index entries.
///
/// # Errors
/// Returns `Corrupt` if the record can't be decoded.
pub fn entries_of(table: Table, key: &str, record: &[u8]) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    derive_record(table, key, record, &mut entries, &mut Counts::default())?;
    Ok(entries)
}

fn derive_record(table: Table, key: &str, record: &[u8], entries: &mut Vec<Entry>, counts: &mut Counts) -> Result<()> {
    macro_rules! by_table {
        ($($record:ty),+ $(,)?) => {
            match table {
                $(<$record as Record>::TABLE => {
                    let record = decode::<$record>(record, table.name())?;
                    record.entries(key, entries);
                    record.count(counts, 1);
                })+
            }
        };
    }
    with_all_records!(by_table);
    Ok(())
}

impl Snapshot {
    /// Derives the index entries and counters for all records, and updates the state's derived fields to match.
    ///
    /// # Errors
    /// Returns `Corrupt` if a record can't be decoded.
    pub fn derive(&mut self) -> Result<Derived> {
        let mut derived = Derived::default();
        for (table, key, record) in &self.records {
            derived.add(*table, key, record)?;
        }
        self.state.counts = derived.counts.clone();

        // Recompute these rather than trust them, because a hint that's too late would keep expired locks and sessions
        // alive.
        self.state.next_due = derived.earliest_deadline("due").min(derived.earliest_deadline("idle"));
        self.state.next_calendar = derived.earliest_deadline("cal");
        Ok(derived)
    }
}

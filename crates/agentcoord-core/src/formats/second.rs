//! The format of schemas 1 and 2, which every release up to dc82d086 stored, apart from the first.

use super::{Converted, Earlier};
use crate::error::Result;
use crate::op::decode;
use crate::record::State;
use crate::snapshot::Snapshot;
use crate::table::Table;

/// Converts everything to today's format.
pub(super) fn upgrade(earlier: Earlier) -> Result<Converted> {
    let records = earlier.records.into_iter();
    let blobs = earlier.blobs.into_iter();
    let snapshot = Snapshot {
        state: State::decode(&earlier.state.unwrap_or_default(), "state")?,
        records: records
            .filter_map(|((table, key), bytes)| Some((Table::parse(&table)?, key, bytes.into())))
            .collect(),
        blobs: blobs.map(|(name, bytes)| (name, bytes.into())).collect(),
    };

    let events = earlier.events.iter().map(|bytes| decode(bytes, "event"));
    Ok(Converted {
        snapshot,
        events: events.collect::<Result<_>>()?,
    })
}

//! Stores a group's [rosters](Roster), with a marker for each task.

use super::line::marker;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::KeyRecord;
use crate::task::Roster;
use crate::time::NEVER;

impl Roster {
    fn marker_key(self, group: &str, key: &str) -> String {
        KeyKind::Roster.key(format_args!("{}/{key}", self.folder(group)))
    }

    pub(super) fn add(self, txn: &mut Transaction<'_>, group: &str, key: &str) -> TransactionResult<()> {
        txn.put(&self.marker_key(group, key), &marker(NEVER))
    }

    /// Returns whether the task was listed.
    pub(super) fn remove(self, txn: &mut Transaction<'_>, group: &str, key: &str) -> TransactionResult<bool> {
        txn.delete_if_stored::<KeyRecord>(&self.marker_key(group, key))
    }

    pub(super) fn list(self, txn: &mut Transaction<'_>, group: &str, limit: usize) -> TransactionResult<Vec<String>> {
        let markers = txn.scan(&self.entries(group), limit)?;
        Ok(markers.iter().map(Self::parse_task).collect())
    }
}

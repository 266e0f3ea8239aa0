//! Stores a group's [rosters](Roster), with a marker for each task.

use super::line::marker;
use crate::agent::WorkerRecord;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::KeyRecord;
use crate::task::{HistoryStart, Roster};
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

/// Records that the groups list every finished task from this new one on, unless that has been recorded before, or a
/// process of the last release is still running.
pub(super) fn start_history(txn: &mut Transaction<'_>, seq: u64) -> TransactionResult<()> {
    if txn.get_typed::<HistoryStart>("")?.is_some() || may_have_outdated_process(txn)? {
        return Ok(());
    }

    let has_earlier_members = !txn.scan(&KeyKind::Membership.all_entries(), 1)?.is_empty();
    let seq = if has_earlier_members { seq } else { 0 };
    txn.put_typed("", &HistoryStart { seq }, NEVER)
}

fn may_have_outdated_process(txn: &mut Transaction<'_>) -> TransactionResult<bool> {
    let workers = txn.scan(&KeyKind::Worker.all_entries(), limits::SEEKS_PER_STEP)?;
    for entry in &workers {
        let session = entry.key().trim_start_matches(KeyKind::Worker.prefix());
        let worker = txn.get_typed::<WorkerRecord>(session)?;
        if worker.is_some_and(|worker| !worker.keeps_group_history) {
            return Ok(true);
        }
    }
    Ok(false)
}

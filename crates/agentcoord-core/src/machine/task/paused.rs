//! Finds out whether a task is paused, and moves it aside if so. Every claim and every offer checks.

use super::line::hold_back;
use crate::agent::ANY_TAG;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::Pause;

/// Returns the tag of a pause that applies to a task.
pub(super) fn find_pause(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<Option<String>> {
    if txn.work.has_pauses.is_none() {
        let first = txn.scan(&KeyKind::Pause.entries_under(Pause::FOLDER), 1)?;
        txn.work.has_pauses = Some(!first.is_empty());
    }
    if txn.work.has_pauses == Some(false) {
        return Ok(None);
    }

    for tag in std::iter::once(ANY_TAG.into()).chain(task.selectors()) {
        if is_paused(txn, &tag)? {
            return Ok(Some(tag.into_owned()));
        }
    }
    Ok(None)
}

pub(super) fn is_paused(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<bool> {
    Ok(txn.get::<KeyRecord>(&KeyKind::Pause.key(Pause::name(tag)))?.is_some())
}

/// Moves a ready task to a pause's line. It keeps its sequence number, and any place that it has in a group.
pub(super) fn set_aside(
    txn: &mut Transaction<'_>,
    tag: &str,
    key: &str,
    mut task: TaskRecord,
) -> TransactionResult<()> {
    task.paused_by = Some(tag.to_owned());
    hold_back(txn, key, task)
}

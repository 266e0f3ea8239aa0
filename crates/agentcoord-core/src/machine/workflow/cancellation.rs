//! Cancels the pending requests and unfinished subtasks of a task that doesn't need them any more.

use super::steps::list_except;
use crate::approval::ApprovalStatus;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{approval, task};
use crate::record::{ApprovalRecord, KeyRecord};
use crate::workflow::{StepRecord, StoredKind, steps_of_kind};

/// Cancels what a task has started, except in the steps named in `keep`. `fate` says what happened to the task.
pub(super) fn cancel_outstanding(
    txn: &mut Transaction<'_>,
    key: &str,
    id: &Id,
    fate: &str,
    keep: &[String],
) -> TransactionResult<()> {
    for entry in list_except(txn, &steps_of_kind(id, StoredKind::Approval), keep)? {
        cancel_request(txn, entry.key())?;
    }

    let list_key = KeyKind::Cancellation.key(format!("{key}/{fate}"));
    let mut subtasks = txn
        .get::<KeyRecord>(&list_key)?
        .map(|list| list.key)
        .unwrap_or_default();
    for entry in list_except(txn, &steps_of_kind(id, StoredKind::Subtasks), keep)? {
        subtasks += &txn.get::<StepRecord>(entry.key())?.unwrap_or_default().targets;
    }

    let reason = format!("cancelled because its parent task {key} was {fate}");
    task::cancel_list(txn, &list_key, &subtasks, reason)
}

/// Cancels the request of an approval step, if it's pending.
pub(super) fn cancel_request(txn: &mut Transaction<'_>, step_key: &str) -> TransactionResult<()> {
    for key in txn.get::<StepRecord>(step_key)?.unwrap_or_default().targets() {
        if let Some(mut approval) = txn.get::<ApprovalRecord>(key)?
            && approval.status == ApprovalStatus::Pending
        {
            approval::decide(txn, key, &mut approval, ApprovalStatus::Cancelled);
            txn.put(key, &approval)?;
        }
    }
    Ok(())
}

/// Spares the remaining subtasks of a cancelled task. Any from before a restart are still cancelled.
pub(super) fn stop_cancelling(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    txn.delete_if_stored::<KeyRecord>(&KeyKind::Cancellation.key(format!("{key}/cancelled")))
        .map(drop)
}

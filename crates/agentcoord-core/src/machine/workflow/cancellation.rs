//! Cancels the pending requests and unfinished subtasks of a task that doesn't need them any more.

use super::steps::{discard_outcome, list_except, put_step, record_history};
use crate::approval::ApprovalStatus;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{approval, task};
use crate::record::{ApprovalRecord, KeyRecord};
use crate::task::TaskChanged;
use crate::workflow::{StepRecord, StoredKind, WithdrawWaits, step_key, steps_of_kind};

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

    let mut subtasks = String::new();
    for entry in list_except(txn, &steps_of_kind(id, StoredKind::Subtasks), keep)? {
        subtasks += &txn.get::<StepRecord>(entry.key())?.unwrap_or_default().targets;
    }

    let reason = format!("cancelled because its parent task {key} was {fate}");
    cancel_subtasks(txn, &format!("{key}/{fate}"), &subtasks, reason)
}

/// Adds subtasks to the list with this name, and cancels as many of them as it can.
fn cancel_subtasks(txn: &mut Transaction<'_>, list: &str, subtasks: &str, reason: String) -> TransactionResult<()> {
    let list_key = KeyKind::Cancellation.key(list);
    let earlier = txn.get::<KeyRecord>(&list_key)?.map(|list| list.key);
    task::cancel_list(txn, &list_key, &(earlier.unwrap_or_default() + subtasks), reason)
}

pub(in crate::machine) fn withdraw(
    txn: &mut Transaction<'_>,
    request: WithdrawWaits,
) -> TransactionResult<TaskChanged> {
    let (key, task) = task::require_claim(txn, request.id.as_str(), request.token)?;
    record_history(txn, &key, &task)?;

    let mut subtasks = String::new();
    for wait in request.waits {
        let record_key = step_key(&task.id, wait.kind.word(), &wait.name);
        let stored = txn.get::<StepRecord>(&record_key)?;
        match (wait.kind, &stored) {
            (StoredKind::Approval, _) => cancel_request(txn, &record_key)?,
            (StoredKind::Subtasks, Some(step)) => subtasks += &step.targets,
            _ => {}
        }

        let withdrawn = |step| StepRecord {
            blob: String::new(),
            withdrawn_after: Some(wait.after),
            ..step
        };
        match stored {
            Some(mut step) => {
                discard_outcome(txn, &task.id, &record_key, &step)?;
                if wait.kind == StoredKind::Receive {
                    step.total = 0;
                }
                txn.put(&record_key, &withdrawn(step))?;
            }
            // It was dropped before it could begin, and mustn't begin in a replay either.
            None => put_step(txn, &key, &task.id, &record_key, withdrawn(StepRecord::default()))?,
        }
    }

    if !subtasks.is_empty() {
        let reason = format!("cancelled because its parent task {key} stopped waiting for it");
        cancel_subtasks(txn, &format!("{key}/withdrawn"), &subtasks, reason)?;
    }
    let status = task.status;
    Ok(TaskChanged { key, status })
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

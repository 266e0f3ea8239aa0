//! Cancels the pending requests and unfinished subtasks of a task that doesn't need them any more.
//!
//! Subtasks that don't fit in one transaction are listed in a [`KeyRecord`] that's due at once, with the reason as its
//! digest.

use super::steps::{get_step, list_except};
use crate::approval::ApprovalStatus;
use crate::engine::LEADER;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{approval, task};
use crate::record::{ApprovalRecord, KeyRecord, TaskRecord};
use crate::workflow::{StepKind, steps_of_kind};

/// Cancels what a task has started, except in the steps named in `keep`. `fate` says what happened to the task.
pub(super) fn cancel_outstanding(
    txn: &mut Transaction<'_>,
    key: &str,
    id: &Id,
    fate: &str,
    keep: &[String],
) -> TransactionResult<()> {
    for entry in list_except(txn, &steps_of_kind(id, StepKind::Approval), keep)? {
        cancel_request(txn, entry.key())?;
    }

    let list_key = KeyKind::Cancellation.key(format!("{key}/{fate}"));
    let mut subtasks = txn
        .get::<KeyRecord>(&list_key)?
        .map(|list| list.key)
        .unwrap_or_default();
    for entry in list_except(txn, &steps_of_kind(id, StepKind::Subtasks), keep)? {
        subtasks += &get_step(txn, entry.key())?.unwrap_or_default().targets;
    }

    let reason = format!("cancelled because its parent task {key} was {fate}");
    cancel_subtasks(txn, &list_key, &subtasks, reason)
}

/// Cancels the request of an approval step, if it's pending.
pub(super) fn cancel_request(txn: &mut Transaction<'_>, step_key: &str) -> TransactionResult<()> {
    for key in get_step(txn, step_key)?.unwrap_or_default().targets() {
        if let Some(mut approval) = txn.get::<ApprovalRecord>(key)?
            && approval.status == ApprovalStatus::Pending
        {
            approval::decide(txn, key, &mut approval, ApprovalStatus::Cancelled);
            txn.put(key, &approval)?;
        }
    }
    Ok(())
}

pub(in crate::machine) fn continue_cancelling(txn: &mut Transaction<'_>, list_key: &str) -> TransactionResult<()> {
    match txn.get::<KeyRecord>(list_key)? {
        Some(list) => cancel_subtasks(txn, list_key, &list.key, list.digest),
        None => Ok(()),
    }
}

/// Spares the remaining subtasks of a cancelled task. Any from before a restart are still cancelled.
pub(super) fn stop_cancelling(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    txn.delete_if_stored::<KeyRecord>(&KeyKind::Cancellation.key(format!("{key}/cancelled")))
        .map(drop)
}

/// Cancels as many subtasks as fit in this transaction, and lists the rest.
fn cancel_subtasks(
    txn: &mut Transaction<'_>,
    list_key: &str,
    mut subtasks: &str,
    reason: String,
) -> TransactionResult<()> {
    let mut reads = 0;
    while let Some((key, rest)) = subtasks.split_once(',') {
        if txn.is_full() || reads >= limits::WAIT_READS {
            // The leader is asleep until the next deadline that it knew about.
            txn.wake(LEADER);
            let list = KeyRecord {
                key: subtasks.to_owned(),
                digest: reason,
                expires: 0,
            };
            return txn.put(list_key, &list);
        }

        if let Some(subtask) = txn.get::<TaskRecord>(key)?.filter(|task| !task.status.is_final()) {
            task::cancel_task(txn, key, subtask, reason.clone())?;
        }
        reads += 1;
        subtasks = rest;
    }
    txn.delete_if_stored::<KeyRecord>(list_key).map(drop)
}

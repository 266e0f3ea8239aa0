//! Cancels tasks, either one at a time or from a list. Mirrors `lua/cancelling.lua`.
//!
//! The part of a list that doesn't fit in one transaction is stored in a [`KeyRecord`] that's due at once, with the
//! reason as its digest. Meanwhile, claims refuse the tasks on it. Otherwise, each cancellation in a group would pass
//! its place to the next task, and a worker would start that one.

use super::cancel_lists::SELECTION_FOLDER;
use super::claimed::{changed_reply, end_claim, wrong_state};
use super::dispatch::notify_claim;
use super::ending::finish_task;
use super::placement::leave_line;
use super::stopping;
use crate::engine::LEADER;
use crate::error::Noun;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::record::{KeyRecord, TaskRecord};
use crate::table::pad;
use crate::task::{CancelTask, CancelTasks, Cancelling, TaskChanged, TaskReason, TaskStatus};

pub(in crate::machine) fn cancel(txn: &mut Transaction<'_>, request: CancelTask) -> TransactionResult<TaskChanged> {
    let by = txn.require_principal()?;
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;
    if matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled) {
        return Err(wrong_state(
            &key,
            task.status,
            "blocked, scheduled, pending, claimed, in_progress, failed or dead",
        ));
    }

    let reason = describe_cancellation(&by, request.reason);
    cancel_task(txn, &key, task, reason, request.task_reason)?;
    Ok(changed_reply(key, TaskStatus::Cancelled))
}

pub(in crate::machine) fn cancel_many(
    txn: &mut Transaction<'_>,
    request: CancelTasks,
) -> TransactionResult<Cancelling> {
    let by = txn.require_principal()?;
    let list_key = KeyKind::Cancellation.key(format_args!("{SELECTION_FOLDER}/{}", pad(txn.next_seq())));

    let keys = request.keys.join(",") + ",";
    cancel_list(txn, &list_key, &keys, describe_cancellation(&by, request.reason))?;
    Ok(Cancelling {
        count: request.keys.len() as u64,
    })
}

pub(super) fn describe_cancellation(by: &str, reason: Option<String>) -> String {
    match reason {
        Some(reason) => format!("cancelled by {by}: {reason}"),
        None => format!("cancelled by {by}"),
    }
}

pub(super) fn cancel_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    reason: String,
    task_reason: TaskReason,
) -> TransactionResult<()> {
    leave_line(&mut task);
    task.error = Some(reason);
    task.set_reason(task_reason);

    // Ending the claim clears both.
    let ticket = task.ticket.clone();
    let is_offer = task.offer.is_some();
    if is_offer {
        // The worker never got the task, so it mustn't look as if it had run.
        end_claim(txn, key, &mut task)?;
        task.attempt = task.attempt.saturating_sub(1);
    }

    stopping::begin(txn, key, &task)?;
    finish_task(txn, key, task, TaskStatus::Cancelled)?;
    txn.work.cue(Cue::Abandoned, key);
    notify_claim(txn, ticket, is_offer)
}

/// Cancels as many tasks as fit in this transaction, and stores the rest. Each of `keys` is followed by a comma.
pub(in crate::machine) fn cancel_list(
    txn: &mut Transaction<'_>,
    list_key: &str,
    mut keys: &str,
    reason: String,
) -> TransactionResult<()> {
    let mut reads = 0;
    while let Some((key, rest)) = keys.split_once(',') {
        if txn.is_full() || reads >= limits::WAIT_READS {
            // The leader is asleep until the next deadline that it knew about.
            txn.wake(LEADER);
            let list = KeyRecord {
                key: keys.to_owned(),
                digest: reason,
                expires: 0,
            };
            return txn.put(list_key, &list);
        }

        if let Some(task) = txn.get::<TaskRecord>(key)?.filter(|task| !task.status.is_final()) {
            cancel_task(txn, key, task, reason.clone(), TaskReason::Plain)?;
        }
        reads += 1;
        keys = rest;
    }
    txn.delete_if_stored::<KeyRecord>(list_key).map(drop)
}

pub(in crate::machine) fn continue_cancelling(txn: &mut Transaction<'_>, list_key: &str) -> TransactionResult<()> {
    match txn.get::<KeyRecord>(list_key)? {
        Some(list) => cancel_list(txn, list_key, &list.key, list.digest),
        None => Ok(()),
    }
}

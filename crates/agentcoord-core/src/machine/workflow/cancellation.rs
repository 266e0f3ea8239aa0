//! Cancels the pending requests and unfinished subtasks of a task that doesn't need them any more.
//!
//! Subtasks that don't fit in one step are listed in a [`KeyRecord`] that's due at once, with the reason as its digest.

use super::steps::{get_step, list_except};
use crate::approval::ApprovalStatus;
use crate::engine::LEADER;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::{approval, task};
use crate::record::{ApprovalRecord, KeyRecord, TaskRecord};
use crate::workflow::{StepKind, steps_of_kind};

/// Cancels what a task has started, except in the steps named in `keep`. `fate` says what happened to the task.
pub(super) fn cancel_outstanding(
    step: &mut Step<'_>,
    key: &str,
    id: &Id,
    fate: &str,
    keep: &[String],
) -> StepResult<()> {
    for entry in list_except(step, &steps_of_kind(id, StepKind::Approval), keep)? {
        cancel_request(step, entry.key())?;
    }

    let list_key = KeyKind::Cancellation.key(format!("{key}/{fate}"));
    let mut subtasks = step
        .get::<KeyRecord>(&list_key)?
        .map(|list| list.key)
        .unwrap_or_default();
    for entry in list_except(step, &steps_of_kind(id, StepKind::Subtasks), keep)? {
        subtasks += &get_step(step, entry.key())?.unwrap_or_default().targets;
    }

    let reason = format!("cancelled because its parent task {key} was {fate}");
    cancel_subtasks(step, &list_key, &subtasks, reason)
}

/// Cancels the request of an approval step, if it's pending.
pub(super) fn cancel_request(step: &mut Step<'_>, step_key: &str) -> StepResult<()> {
    for key in get_step(step, step_key)?.unwrap_or_default().targets() {
        if let Some(mut approval) = step.get::<ApprovalRecord>(key)?
            && approval.status == ApprovalStatus::Pending
        {
            approval::decide(step, key, &mut approval, ApprovalStatus::Cancelled);
            step.put(key, &approval)?;
        }
    }
    Ok(())
}

pub(in crate::machine) fn continue_cancelling(step: &mut Step<'_>, list_key: &str) -> StepResult<()> {
    match step.get::<KeyRecord>(list_key)? {
        Some(list) => cancel_subtasks(step, list_key, &list.key, list.digest),
        None => Ok(()),
    }
}

/// Spares the remaining subtasks of a cancelled task. Any from before a restart are still cancelled.
pub(super) fn stop_cancelling(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    step.delete_if_stored::<KeyRecord>(&KeyKind::Cancellation.key(format!("{key}/cancelled")))
        .map(drop)
}

/// Cancels as many subtasks as fit in this step, and lists the rest.
fn cancel_subtasks(step: &mut Step<'_>, list_key: &str, mut subtasks: &str, reason: String) -> StepResult<()> {
    let mut reads = 0;
    while let Some((key, rest)) = subtasks.split_once(',') {
        if step.is_full() || reads >= limits::WAIT_READS {
            // The leader is asleep until the next deadline that it knew about.
            step.wake(LEADER);
            let list = KeyRecord {
                key: subtasks.to_owned(),
                digest: reason,
                expires: 0,
            };
            return step.put(list_key, &list);
        }

        if let Some(subtask) = step.get::<TaskRecord>(key)?.filter(|task| !task.status.is_final()) {
            task::cancel_task(step, key, subtask, reason.clone())?;
        }
        reads += 1;
        subtasks = rest;
    }
    step.delete_if_stored::<KeyRecord>(list_key).map(drop)
}

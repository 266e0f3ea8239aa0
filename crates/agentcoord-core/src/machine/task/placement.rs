//! Decides where an unclaimed task waits.

use super::dispatch::make_ready;
use super::group;
use crate::engine::LEADER;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::TaskStatus;

/// Stores a task as blocked if it's waiting for dependencies, as scheduled if it's waiting for its start time or
/// backoff, and otherwise as ready, unless its group or a pause holds it back.
pub(in crate::machine) fn enqueue(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
) -> TransactionResult<TaskStatus> {
    let start_at = task.not_before.filter(|at| *at > txn.wall);

    // A backoff is dropped once it has ended, or if the task has to wait longer for its start time anyway.
    let earliest = txn.now + start_at.map_or(0, |at| at - txn.wall);
    task.retry_at = task.retry_at.filter(|at| *at > earliest);
    if task.retry_at.is_none() {
        task.retry_wall = None;
        task.end_wait();
    }

    if task.waits_for.is_some() {
        task.status = TaskStatus::Blocked;
    } else if start_at.is_some() || task.retry_at.is_some() {
        task.status = TaskStatus::Scheduled;

        // The leader is asleep until the next deadline that it knew about.
        let is_sooner = start_at.is_some_and(|at| at < txn.state.next_calendar)
            || task.retry_at.is_some_and(|at| at < txn.state.next_due);
        if is_sooner {
            txn.wake(LEADER);
        }
    } else if let Some(member) = task.membership.clone() {
        return group::join(txn, key, task, &member);
    } else {
        return make_ready(txn, key, task);
    }

    wait_outside(txn, key, &task)
}

/// Stores a task that's blocked or scheduled. It only keeps its place in a group that runs in order.
pub(super) fn wait_outside(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<TaskStatus> {
    txn.put(key, task)?;
    if let Some(member) = &task.membership
        && !member.is_ordered()
        && !group::keep_place_while_stopping(txn, &member.group, key)?
    {
        group::free_place(txn, key, member)?;
    }
    Ok(task.status)
}

/// Takes a task out of the line that it's held in, and returns whether there was one. The caller then stores the task.
pub(super) fn leave_line(task: &mut TaskRecord) -> bool {
    let was_held = task.facts().hold().is_some();
    task.is_in_line = None;
    task.paused_by = None;
    was_held
}

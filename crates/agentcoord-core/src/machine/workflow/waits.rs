//! Puts a task aside, and returns it to the queue when its wait is over.
//!
//! Whether a wait is over is always worked out from the approval, subtasks or messages themselves. Nothing is counted,
//! so checking twice is harmless. Waits are also rechecked on a timer, because nothing else notices a subtask that's
//! stuck behind an indirect dependency.

use crate::approval::ApprovalStatus;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{ApprovalRecord, TaskRecord};
use crate::table::index;
use crate::task::{TaskChanged, TaskStatus};
use crate::time::{Deadline, LeaseMs, NEVER};
use crate::workflow::{ParkTask, StepRecord, StoredKind, step_key};

pub(in crate::machine) fn park(txn: &mut Transaction<'_>, request: ParkTask) -> TransactionResult<TaskChanged> {
    let (key, mut task) = task::require_claim(txn, &request.key, request.token)?;
    task::end_claim(txn, &key, &mut task)?;
    task.attempt = task.attempt.saturating_sub(1);
    task.set_note(None);
    task.percent = None;

    let is_approval = StoredKind::from(&request.wait.cause) == StoredKind::Approval;
    task.wait = Some(request.wait);
    if is_approval {
        detach_request(txn, &task)?;
    }

    let status = check_wait(txn, &key, task)?;
    Ok(TaskChanged { key, status })
}

/// Reads the step at which a task is waiting.
fn find_step(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<Option<StepRecord>> {
    let Some(wait) = &task.wait else { return Ok(None) };
    txn.get(&step_key(&task.id, wait.cause.word(), &wait.step))
}

/// Stops a request from making its worker look as if it were waiting too.
fn detach_request(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    for key in find_step(txn, task)?.unwrap_or_default().targets() {
        if let Some(mut approval) = txn.get::<ApprovalRecord>(key)? {
            approval.session = None;
            txn.put(key, &approval)?;
        }
    }
    Ok(())
}

/// Checks whether a task's wait is over. Returns `false` if the task isn't waiting.
pub(in crate::machine) fn recheck(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<bool> {
    let Some(task) = txn.get::<TaskRecord>(key)?.filter(|task| task.wait.is_some()) else {
        return Ok(false);
    };
    check_wait(txn, key, task)?;
    Ok(true)
}

/// Makes a waiting task look at all of its subtasks again, because one of them may run after all.
pub(super) fn rewind(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    if txn
        .get::<TaskRecord>(key)?
        .is_some_and(|task| task.wait_offset.is_some())
    {
        txn.update_task(key, |task| task.wait_offset = None)?;
    }
    Ok(())
}

/// Returns the deadline of the wait that a task is in.
pub(in crate::machine) fn find_deadline(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
) -> TransactionResult<Option<Deadline>> {
    Ok(find_step(txn, task)?.map(|record| record.deadline()))
}

/// Returns a task to the queue if its wait is over, and otherwise makes sure that it will be checked again.
fn check_wait(txn: &mut Transaction<'_>, key: &str, mut task: TaskRecord) -> TransactionResult<TaskStatus> {
    let offset = task.wait_offset;
    let Some(check_at) = find_next_check(txn, &mut task)? else {
        task.end_wait();
        task.retry_at = None;
        return task::enqueue(txn, key, task);
    };

    // A check that's already scheduled will do.
    if task.retry_at.is_some_and(|at| txn.now < at && at <= check_at) {
        if task.wait_offset != offset {
            txn.put(key, &task)?;
        }
        return Ok(TaskStatus::Scheduled);
    }

    task.retry_at = Some(check_at);
    task::enqueue(txn, key, task)
}

/// Returns when to check a wait again, or `None` if it's over. Moves the task's offset past the targets that have ended.
///
/// A missing record ends the wait, which leaves it to the handler to repeat the step or to report the loss.
fn find_next_check(txn: &mut Transaction<'_>, task: &mut TaskRecord) -> TransactionResult<Option<LeaseMs>> {
    let (Some(record), Some(wait)) = (find_step(txn, task)?, &task.wait) else {
        return Ok(None);
    };
    let kind = StoredKind::from(&wait.cause);
    let until = record.deadline().lease_time(&txn.state.clock);
    if until <= txn.now {
        return Ok(None);
    }
    if kind == StoredKind::Receive {
        // Every sender checks the wait, so it needs no checks in between.
        let has_arrived = task.messages_sent.unwrap_or(0) >= record.total;
        return Ok((!has_arrived).then(|| until.min(txn.now + limits::DURATION)));
    }
    if kind == StoredKind::Sleep && until < NEVER {
        return Ok(Some(until));
    }

    let mut reads = 0;
    let mut offset = task.wait_offset.unwrap_or(0) as usize;
    for key in record.targets.get(offset..).unwrap_or_default().split_terminator(',') {
        if reads >= limits::WAIT_READS {
            return Ok(Some(txn.now + 1));
        }
        reads += 1;

        let is_open = if kind == StoredKind::Approval {
            let approval = txn.get::<ApprovalRecord>(key)?;
            approval.is_some_and(|approval| approval.status == ApprovalStatus::Pending)
        } else {
            may_still_run(txn, key, &mut reads)?
        };
        if is_open {
            return Ok(Some(until.min(recheck_time(txn, &record))));
        }
        offset += key.len() + 1;
        task.wait_offset = u32::try_from(offset).ok();
    }
    Ok(None)
}

/// Pauses for as long as the wait has lasted, which doubles the pause each time.
fn recheck_time(txn: &Transaction<'_>, record: &StepRecord) -> LeaseMs {
    let waited = txn.wall.saturating_sub(record.at);
    let pause = waited.clamp(limits::RECHECK_FIRST, limits::RECHECK_MOST);
    let time = txn.now + pause;
    time - time % limits::RECHECK_BATCH
}

/// Returns whether a subtask may still run, given that none of the earlier ones in its step can.
fn may_still_run(txn: &mut Transaction<'_>, key: &str, reads: &mut usize) -> TransactionResult<bool> {
    let Some(subtask) = txn.get::<TaskRecord>(key)? else {
        return Ok(false);
    };
    if subtask.status != TaskStatus::Blocked {
        return Ok(!subtask.status.is_final());
    }
    if subtask.lost.is_some() {
        return Ok(false);
    }

    // A task only counts its own lost dependencies, so look at the blocked tasks that it depends on too.
    let max_reads = *reads + limits::WAIT_READS;
    let mut blocked = vec![key.to_owned()];
    let mut visited = 0;
    while visited < blocked.len() && *reads < max_reads {
        for entry in txn.scan(&index::needs(&blocked[visited]), limits::DEPENDENCIES)? {
            *reads += 1;
            // A dependency record's key is `<dependency>/<dependent>`.
            let (key, _) = entry.key().split_once('/').unwrap_or_default();
            let Some(dependency) = txn
                .get::<TaskRecord>(key)?
                .filter(|task| task.status == TaskStatus::Blocked)
            else {
                continue;
            };

            let is_earlier_subtask = dependency.facts().origin() == subtask.facts().origin();
            if is_earlier_subtask || dependency.lost.is_some() {
                return Ok(false);
            }
            if !blocked.iter().any(|seen| seen == key) {
                blocked.push(key.to_owned());
            }
        }
        visited += 1;
    }
    Ok(true)
}

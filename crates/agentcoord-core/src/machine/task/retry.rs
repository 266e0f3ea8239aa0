//! Lost attempts and manual retries. Each failed or lost attempt leaves a record of the reason.

use super::claimed::{changed_reply, end_claim, wrong_state};
use super::cleanup;
use super::dependency::{drop_deleted_dependencies, update_dependents};
use super::dispatch::make_ready;
use super::ending::finish_task;
use super::placement::enqueue;
use super::stopping::wait_for_run;
use super::unsafe_retry::{require_intact, require_latest};
use crate::agent::PulseRecord;
use crate::error::Noun;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::record::{FailedAttemptRecord, TaskRecord};
use crate::task::{RedriveTask, TIMED_OUT, TaskChanged, TaskStatus};

/// Keeps a task out of the queue for a while. The caller then enqueues it.
pub(super) fn delay_task(txn: &Transaction<'_>, task: &mut TaskRecord, delay: u64) {
    task.retry_at = Some(txn.now + delay);
    // A short one isn't worth correcting, since a pause can't extend it by more than its own length.
    task.retry_wall = (delay > limits::SHORT_DELAY).then_some(txn.wall + delay);
}

/// Records why an attempt failed.
pub(super) fn record_failure(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    reason: &str,
    crashed: bool,
) -> TransactionResult<()> {
    let number = task.failed_attempts.unwrap_or(0) + 1;
    task.failed_attempts = Some(number);

    let failed_attempt = FailedAttemptRecord {
        at: txn.wall,
        attempt: task.attempt,
        reason: reason.to_owned(),
        crashed: crashed.then_some(true),
        agent: task.agent.clone(),
        name: task.name.clone(),
        is_timeout: (crashed && reason == TIMED_OUT).then_some(true),
    };
    txn.put(&FailedAttemptRecord::key(key, number), &failed_attempt)
}

/// Handles a task that has lost its worker. It goes straight back to its place in the queue, or becomes dead if this
/// has happened too often.
///
/// It doesn't count as a crash if the task [can't be to blame](may_be_to_blame). Neither does an eviction by a person, which says
/// nothing about the task.
pub(in crate::machine) fn handle_crash(
    txn: &mut Transaction<'_>,
    key: &str,
    reason: &str,
    evicted: bool,
) -> TransactionResult<()> {
    let Some(mut task) = txn.get::<TaskRecord>(key)? else {
        return Ok(());
    };

    let may_be_to_blame = may_be_to_blame(txn, &task)?;
    if may_be_to_blame {
        record_failure(txn, key, &mut task, reason, true)?;
        task.crashes += u32::from(!evicted);
    }
    // A lost worker counts as a crash, which has its own limit, rather than as an attempt.
    task.attempt = task.attempt.saturating_sub(1);

    // Otherwise, a task that kills its workers would pass from one to the next forever.
    if !may_be_to_blame || task.crashes < limits::MAX_CRASHES {
        end_claim(txn, key, &mut task)?;
        return make_ready(txn, key, task).map(drop);
    }

    task.error = Some(match reason {
        TIMED_OUT => reason.to_owned(),
        _ => format!("lost {} workers", task.crashes),
    });
    finish_task(txn, key, task, TaskStatus::Dead)
}

/// An offer that hasn't been confirmed never runs, and a stopping worker is killed when its platform runs out of patience.
/// A worker may also claim a task that has crashed before only to put it back until it can run alone, so it says when it
/// really starts one.
pub(in crate::machine) fn may_be_to_blame(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<bool> {
    let pulse = match &task.session {
        _ if task.offer.is_some() => return Ok(false),
        Some(session) => txn.get::<PulseRecord>(session.as_str())?,
        None => None,
    };
    let Some(worker) = pulse.and_then(|pulse| pulse.worker) else {
        return Ok(true);
    };

    let is_unstarted = task.crashes > 0 && task.status == TaskStatus::Claimed;
    Ok(!is_unstarted && !worker.report.is_stopping)
}

pub(in crate::machine) fn redrive(txn: &mut Transaction<'_>, request: RedriveTask) -> TransactionResult<TaskChanged> {
    txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;
    if task.status == TaskStatus::Blocked && drop_deleted_dependencies(txn, &key, &mut task)? {
        let status = enqueue(txn, &key, task)?;
        return Ok(changed_reply(key, status));
    }

    if !task.status.is_retriable() && !task.facts().is_parked() {
        return Err(wrong_state(&key, task.status, "failed, cancelled or dead"));
    }
    require_latest(txn, &key, &task)?;
    if !request.resume {
        require_intact(txn, &key, &task)?;
    }

    let status = requeue(txn, &key, task, request.resume)?;
    Ok(changed_reply(key, status))
}

/// Returns an unclaimed task to the queue with a fresh set of attempts.
pub(in crate::machine) fn requeue(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    resume: bool,
) -> TransactionResult<TaskStatus> {
    cleanup::prepare_retry(txn, key, &mut task)?;
    wait_for_run(txn, key, key, &mut task)?;

    // A finished task has no claim, but still has its last holder's name.
    end_claim(txn, key, &mut task)?;
    task.attempt = 0;
    task.crashes = 0;
    task.completed_at = None;
    task.error = None;
    task.set_note(None);
    task.unread = None;
    task.end_wait();
    if resume {
        // That is noted in its call log.
        task.has_history = Some(true);
    }

    let status = enqueue(txn, key, task)?;
    // Dependents that had lost this dependency can wait for it again.
    update_dependents(txn, key)?;
    txn.work.cue(Cue::Retried { resume }, key);
    Ok(status)
}

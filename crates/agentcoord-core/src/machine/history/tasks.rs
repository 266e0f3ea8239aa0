//! Deletes old tasks, except for those that other tasks still need.

use super::cutoff::Cutoff;
use super::pass::{Visit, may_be_replayed, may_run_again};
use crate::history::PrunedImport;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::{task, workflow};
use crate::record::{DependencyRecord, FailedAttemptRecord, TaskRecord};
use crate::table::{Entry, Range, index};
use crate::task::TaskStatus;
use crate::workflow::steps_of;

/// Returns whether a chat has left unread messages, and isn't old yet. Otherwise, a busy queue could delete them before
/// anyone had seen their incident.
pub(super) fn has_recent_unread(task: &TaskRecord, cutoff: &Cutoff) -> bool {
    task.unread.is_some() && task.completed_at > Some(cutoff.finished_by)
}

/// Returns whether a task has failed, and other tasks should go first. Its saved steps may have been paid for.
pub(super) fn is_spared(txn: &mut Transaction<'_>, key: &str, cutoff: &Cutoff) -> TransactionResult<bool> {
    Ok(txn.get::<TaskRecord>(key)?.is_some_and(|task| {
        matches!(task.status, TaskStatus::Failed | TaskStatus::Dead)
            && cutoff.spares_failure(task.completed_at.unwrap_or(0), &txn.state.counts)
    }))
}

/// Deletes a task unless it's still needed. Sets `has_freed` if other records may have been kept for its sake.
pub(super) fn visit(
    txn: &mut Transaction<'_>,
    key: &str,
    reads: &mut usize,
    has_freed: &mut bool,
) -> TransactionResult<Visit> {
    let Some(task) = txn.get::<TaskRecord>(key)? else {
        return Ok(Visit::Deleted);
    };

    let dependents = match task.has_dependents {
        Some(_) => txn.scan(&Range::under(&["dep", key]), limits::DEPENDENCIES + 1)?,
        None => Vec::new(),
    };
    *reads += dependents.len();
    if is_needed(txn, &dependents)?
        || may_be_replayed(txn, task.facts().origin())?
        || task::is_needed_by_cleanup(txn, key, &task)?
        || task::has_unfinished_predecessor(txn, &task)?
    {
        return Ok(Visit::Kept);
    }
    delete_task(txn, key, task, has_freed)
}

/// Keeps later imports from queuing a pruned task's item again, if it was completed.
pub(super) fn remember_import(txn: &mut Transaction<'_>, key: &str, task: TaskRecord) -> TransactionResult<()> {
    let is_imported = task.issue.is_some() || task.facts().is_from_plan();
    if !is_imported || task.status != TaskStatus::Completed {
        return Ok(());
    }

    let pruned = PrunedImport {
        short_id: key.to_owned(),
        title: task.title,
        seq: task.seq,
        created_at: task.created_at,
        completed_at: task.completed_at,
        fingerprint: task.fingerprint,
    };
    txn.put(task.id.as_str(), &pruned)
}

/// Whether any of a task's dependents may still run.
fn is_needed(txn: &mut Transaction<'_>, dependents: &[Entry]) -> TransactionResult<bool> {
    // There are too many to check in one transaction, so the task has to wait until some of them have been deleted.
    if dependents.len() > limits::DEPENDENCIES {
        return Ok(true);
    }

    // A dependency record's key is `<dependency>/<dependent>`.
    for (_, key) in dependents.iter().filter_map(|entry| entry.key().split_once('/')) {
        if may_run_again(txn, key)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Deletes a task, along with its dependency records, failed attempts and saved steps.
///
/// Its idempotency key stays until it expires, so that a repeated request doesn't recreate a task that's been done.
fn delete_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    has_freed: &mut bool,
) -> TransactionResult<Visit> {
    if task.dependents_due.is_some() {
        // Some dependents don't know yet how it ended.
        return Ok(Visit::Postponed);
    }

    if task.has_dependencies.is_some() {
        for entry in txn.scan(&index::needs(key), limits::WORK_PER_STEP)? {
            txn.delete::<DependencyRecord>(entry.key())?;
            *has_freed = true;
        }
    }

    // Delete the newest failed attempt first, so that the ones that are left are still numbered from 1.
    while !txn.is_full()
        && let Some(number) = task.failed_attempts
    {
        txn.delete::<FailedAttemptRecord>(&FailedAttemptRecord::key(key, number))?;
        let remaining = number.saturating_sub(1);
        task.failed_attempts = (remaining > 0).then_some(remaining);
    }
    // The number of failed attempts tells a later transaction where to continue.
    if txn.is_full() {
        txn.put(key, &task)?;
        return Ok(Visit::Postponed);
    }

    if task.has_history.is_some() {
        *has_freed = true;
        workflow::delete_call_log(txn, &task.id)?;
        if !workflow::forget_steps(txn, key, &task.id, &[])? {
            // The tail sorts last, so it hides whatever is left.
            for entry in txn.scan(&steps_of(&task.id), limits::PRUNE_READS)? {
                workflow::delete_step(txn, &task.id, entry.key())?;
            }
            task.is_being_deleted = Some(true);
            txn.put(key, &task)?;
            return Ok(Visit::Postponed);
        }
    }
    workflow::delete_messages(txn, &task)?;
    task::release_key(txn, key, &task)?;
    *has_freed |= task.ending.is_some();

    task::delete_texts(txn, &task);
    if let Some(state) = task.state_blob() {
        txn.delete_named_blob(state);
    }
    if task.has_result.is_some() {
        txn.delete_blob("task", &task.id, "result");
    }
    txn.delete::<TaskRecord>(key)?;
    Ok(Visit::Deleted)
}

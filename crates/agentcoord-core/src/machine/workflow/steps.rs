//! Stores and deletes saved steps.

use std::collections::HashSet;

use super::messages::mark_read;
use super::waits::follow_targets;
use crate::error::{Policy, Refusal};
use crate::ids::Id;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionError, TransactionResult};
use crate::machine::work::Cue;
use crate::record::TaskRecord;
use crate::table::{Entry, Range};
use crate::task::{EnqueueStep, TaskChanged, TaskStatus};
use crate::workflow::{
    DiscardSteps, SaveStep, SaveSteps, StepKind, StepRecord, StepSaved, StoredKind, WaitRecord, split_step_key,
    step_key, steps_of, tail_key, wait_key,
};

pub(in crate::machine) fn save(txn: &mut Transaction<'_>, request: SaveStep) -> TransactionResult<StepSaved> {
    let (key, task) = if request.is_late {
        task::require_stopping_claim(txn, request.id.as_str(), request.token)?
    } else {
        task::require_claim(txn, request.id.as_str(), request.token)?
    };
    let record_key = step_key(&task.id, request.kind.word(), &request.name);

    let earlier = txn.get::<StepRecord>(&record_key)?;
    if earlier.is_some() && request.kind == StoredKind::Step {
        return Err(Policy::KeyReused.refuse_value(&format!("step/{}", request.name)).into());
    }

    let record = StepRecord {
        lease_end: request.timeout.map(|timeout| txn.now + timeout),
        wall_end: request.timeout.map(|timeout| txn.wall + timeout),
        took: match &earlier {
            Some(wait) if request.blob.is_some() => txn.wall.saturating_sub(wait.at),
            _ => request.took,
        },
        total: request.total,
        blob: request.blob.as_ref().map(Id::to_string).unwrap_or_default(),
        identity: request.identity,
        topic: request.topic,
        withdrawn_after: None,
        ..earlier.unwrap_or_default()
    };
    let (deadline, has_targets) = (record.deadline(), !record.targets.is_empty());
    put_step(txn, &key, &task.id, &record_key, record)?;

    match request.kind {
        StoredKind::Approval | StoredKind::Subtasks if request.blob.is_some() => {
            txn.delete_if_stored::<WaitRecord>(&wait_key(&key, request.kind.word(), &request.name))?;
        }
        StoredKind::Approval | StoredKind::Subtasks => {
            let wait = follow_targets(txn, &key, &task, request.kind, &request.name)?;
            // Otherwise, its subtasks have yet to be created.
            if has_targets || request.total == 0 {
                txn.work.cue(Cue::TargetEnded, &wait);
            }
        }
        StoredKind::Receive if request.blob.is_some() && request.total > 0 => {
            mark_read(txn, &task.id, request.total, true)?;
        }
        _ => {}
    }

    let mut updated = task.clone();
    updated.has_history = Some(true);
    if request.blob.is_some() && !request.is_late {
        // A task that gets further each time isn't what's killing its workers.
        updated.crashes = 0;
        updated.status = TaskStatus::InProgress;
    }
    if updated != task {
        txn.put(&key, &updated)?;
    }
    Ok(StepSaved {
        until: deadline.lease,
        wall_until: deadline.wall,
    })
}

/// Returns the key of the step, which has yet to be given its task.
pub(in crate::machine) fn save_enqueue(txn: &mut Transaction<'_>, step: EnqueueStep) -> TransactionResult<String> {
    let record_key = step_key(&step.id, StoredKind::Step.word(), &step.name);
    let mut request = SaveStep::new(step.id, step.token, StepKind::Step { order: step.order }, step.name);
    request.identity = Some(Box::new(step.identity));
    save(txn, request).map(|_| record_key)
}

pub(in crate::machine) fn save_many(
    txn: &mut Transaction<'_>,
    request: SaveSteps,
) -> TransactionResult<Vec<Result<StepSaved, Refusal>>> {
    txn.require_actor()?;
    let mut replies = Vec::with_capacity(request.steps.len());
    // The call's blobs are the values, in the same order as the steps.
    let mut blob_index = 0;

    for step in request.steps {
        let has_blob = step.blob.is_some();
        let reply = match save(txn, step) {
            Ok(saved) => Ok(saved),
            // A step is refused before it has changed anything, so that needn't undo the whole transaction.
            Err(TransactionError::Refused(refusal)) => Err(refusal),
            Err(error) => return Err(error),
        };

        if has_blob {
            if reply.is_err() {
                txn.refused_blobs.insert(blob_index);
            }
            blob_index += 1;
        }
        replies.push(reply);
    }
    Ok(replies)
}

/// Notes that a task has something to replay, and to delete along with it.
pub(super) fn record_history(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    if task.has_history.is_some() {
        return Ok(());
    }
    txn.update_task(key, |task| task.has_history = Some(true))
}

/// Lists the steps in a range, apart from those that are named in `keep`.
pub(super) fn list_except(txn: &mut Transaction<'_>, range: &Range, keep: &[String]) -> TransactionResult<Vec<Entry>> {
    let keep: HashSet<&str> = keep.iter().map(String::as_str).collect();
    let mut entries = txn.scan(range, limits::STEPS_AT_ONCE + 1)?;
    entries.retain(|entry| !keep.contains(split_step_key(entry.key())[2]));
    Ok(entries)
}

/// Deletes a task's steps, apart from those that are named in `keep`, and returns whether it could. If there are too
/// many, it hides them behind a tail instead, so that a retry can't continue from half of them.
pub(in crate::machine) fn forget_steps(
    txn: &mut Transaction<'_>,
    key: &str,
    id: &Id,
    keep: &[String],
) -> TransactionResult<bool> {
    // The record of a retry comes on top of the steps.
    if txn.scan(&steps_of(id), limits::STEPS_AT_ONCE + 2)?.len() > limits::STEPS_AT_ONCE + 1 {
        let tail = StepRecord {
            kept: (!keep.is_empty()).then(|| keep.to_vec()),
            ..StepRecord::default()
        };
        put_step(txn, key, id, &tail_key(id), tail)?;
        return Ok(false);
    }

    for entry in list_except(txn, &steps_of(id), keep)? {
        delete_step(txn, id, entry.key())?;
    }
    Ok(true)
}

pub(in crate::machine) fn discard(txn: &mut Transaction<'_>, request: DiscardSteps) -> TransactionResult<TaskChanged> {
    let (key, task) = task::require_claim(txn, request.id.as_str(), request.token)?;
    for step in &request.steps {
        delete_step(txn, &task.id, &format!("{}/{step}", task.id))?;
    }
    Ok(TaskChanged {
        key,
        status: task.status,
    })
}

/// Stores a record as the task's latest step, in place of any with the same key.
pub(super) fn put_step(
    txn: &mut Transaction<'_>,
    task_key: &str,
    task: &Id,
    key: &str,
    mut record: StepRecord,
) -> TransactionResult<()> {
    // Blobs are deleted after the new ones are stored, so one that keeps its name must be left alone.
    if let Some(earlier) = txn.get::<StepRecord>(key)?
        && !earlier.blob.is_empty()
        && earlier.blob != record.blob
    {
        txn.delete_blob("task", task, &earlier.blob);
    }

    task_key.clone_into(&mut record.task);
    record.seq = txn.next_seq();
    record.at = txn.wall;
    txn.put(key, &record)
}

/// Deletes a step along with its outcome.
pub(in crate::machine) fn delete_step(txn: &mut Transaction<'_>, task: &Id, key: &str) -> TransactionResult<()> {
    if let Some(record) = txn.get::<StepRecord>(key)? {
        discard_outcome(txn, task, key, &record)?;
    }
    txn.delete::<StepRecord>(key)
}

/// Deletes a step's value, and stops following its targets. Any message that it has taken is unread again.
pub(super) fn discard_outcome(
    txn: &mut Transaction<'_>,
    task: &Id,
    key: &str,
    record: &StepRecord,
) -> TransactionResult<()> {
    let [_, kind, name] = split_step_key(key);
    if !record.blob.is_empty() {
        txn.delete_blob("task", task, &record.blob);
        if kind == StoredKind::Receive.word() && record.total > 0 {
            mark_read(txn, task, record.total, false)?;
        }
    } else if kind == StoredKind::Approval.word() || kind == StoredKind::Subtasks.word() {
        txn.delete_if_stored::<WaitRecord>(&wait_key(&record.task, kind, name))?;
    }
    Ok(())
}

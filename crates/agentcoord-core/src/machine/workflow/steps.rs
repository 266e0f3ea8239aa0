//! Stores and deletes saved steps.

use std::collections::HashSet;

use crate::error::{Policy, Refusal};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionError, TransactionResult};
use crate::record::KeyRecord;
use crate::table::{Entry, Range, pad};
use crate::task::{TaskChanged, TaskStatus};
use crate::time::NEVER;
use crate::workflow::{
    DiscardSteps, MailboxRecord, SaveStep, SaveSteps, StepRecord, StepSaved, StoredKind, step_key, steps_of, tail_key,
};

pub(in crate::machine) fn save(txn: &mut Transaction<'_>, request: SaveStep) -> TransactionResult<StepSaved> {
    let (key, mut task) = if request.is_late {
        task::require_stopping_claim(txn, request.id.as_str(), request.token)?
    } else {
        task::require_claim(txn, request.id.as_str(), request.token)?
    };
    let record_key = step_key(&task.id, request.kind.word(), &request.name);

    let earlier = get_step(txn, &record_key)?;
    if earlier.is_some() && request.kind == StoredKind::Step {
        return Err(Policy::KeyReused.refuse_value(&format!("step/{}", request.name)).into());
    }

    let until = request.timeout.map_or(NEVER, |timeout| txn.now + timeout);
    let record = StepRecord {
        until,
        ends_at: request.timeout.map(|timeout| txn.wall + timeout),
        took: match &earlier {
            Some(wait) if request.blob.is_some() => txn.wall.saturating_sub(wait.at),
            _ => request.took,
        },
        total: request.total,
        blob: request.blob.as_ref().map(Id::to_string).unwrap_or_default(),
        fingerprint: request.fingerprint,
        ..earlier.unwrap_or_default()
    };
    put_step(txn, &task.id, &record_key, record)?;
    if request.kind == StoredKind::Sleep && request.total > 0 && request.blob.is_some() {
        record_reading(txn, &task.id, request.messages_read)?;
    }

    // The task is written even if it doesn't change, because the event has to name it.
    if request.blob.is_some() && !request.is_late {
        // A task that gets further each time isn't what's killing its workers.
        task.crashes = 0;
        task.status = TaskStatus::InProgress;
        txn.put(&key, &task)?;
    }
    Ok(StepSaved { until })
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

/// Records how many messages a task has read, or that only its steps can tell.
pub(super) fn record_reading(txn: &mut Transaction<'_>, task: &Id, read: Option<u32>) -> TransactionResult<()> {
    let Some(mut mailbox) = txn.get_typed::<MailboxRecord>(task.as_str())? else {
        return Ok(());
    };
    mailbox.read = read;
    mailbox.read_seq = txn.state.seq;
    txn.put_typed(task.as_str(), &mailbox, NEVER)
}

pub(super) fn get_step(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<Option<StepRecord>> {
    let stored = txn.get::<KeyRecord>(key)?;
    Ok(stored.map(|record| StepRecord::decode(key, record)).transpose()?)
}

/// Lists the steps in a range, apart from those that are named in `keep`.
pub(super) fn list_except(txn: &mut Transaction<'_>, range: &Range, keep: &[String]) -> TransactionResult<Vec<Entry>> {
    let keep: HashSet<&str> = keep.iter().map(String::as_str).collect();
    let mut entries = txn.scan(range, limits::STEPS_AT_ONCE + 1)?;
    entries.retain(|entry| !keep.contains(entry.key().splitn(4, '/').last().unwrap_or_default()));
    Ok(entries)
}

/// Deletes a task's steps, apart from those that are named in `keep`. If there are too many, it leaves them all behind a
/// tail instead, so that a retry can't continue from half of them. The caller then deletes the call log.
pub(in crate::machine) fn forget_steps(
    txn: &mut Transaction<'_>,
    key: &str,
    id: &Id,
    seq: u64,
    keep: &[String],
) -> TransactionResult<()> {
    // The record of a retry comes on top of the steps.
    if txn.scan(&steps_of(id), limits::STEPS_AT_ONCE + 2)?.len() > limits::STEPS_AT_ONCE + 1 {
        return mark_long(txn, key, id, seq, keep);
    }
    for entry in list_except(txn, &steps_of(id), keep)? {
        delete_step(txn, id, entry.key())?;
    }
    Ok(())
}

/// Gives a task its tail, and lists it as long, in the order of `seq`. `workflow/long.rs` says why.
pub(super) fn mark_long(
    txn: &mut Transaction<'_>,
    key: &str,
    id: &Id,
    seq: u64,
    keep: &[String],
) -> TransactionResult<()> {
    let tail = StepRecord {
        targets: keep.join("\n"),
        ..StepRecord::default()
    };
    put_step(txn, id, &tail_key(id), tail)?;
    let listed = KeyKind::LongTask.key(format_args!("{}/{key}/{id}", pad(seq)));
    txn.put_key_record(Some(listed), String::new(), String::new(), NEVER - txn.now)
}

pub(in crate::machine) fn discard(txn: &mut Transaction<'_>, request: DiscardSteps) -> TransactionResult<TaskChanged> {
    let (key, task) = task::require_claim(txn, request.id.as_str(), request.token)?;
    for step in &request.steps {
        let step_key = KeyKind::SavedStep.key(format_args!("{}/{step}", task.id));
        delete_step(txn, &task.id, &step_key)?;
    }
    Ok(TaskChanged {
        key,
        status: task.status,
    })
}

/// Stores a record as the task's latest step, in place of any with the same key.
pub(super) fn put_step(
    txn: &mut Transaction<'_>,
    task: &Id,
    key: &str,
    mut record: StepRecord,
) -> TransactionResult<()> {
    // Blobs are deleted after the new ones are stored, so one that keeps its name must be left alone.
    if get_step(txn, key)?.is_some_and(|earlier| earlier.blob != record.blob) {
        delete_step(txn, task, key)?;
    }

    record.seq = txn.next_seq();
    record.at = txn.wall;
    txn.put(key, &record.encode())
}

/// Deletes a step along with its value.
pub(in crate::machine) fn delete_step(txn: &mut Transaction<'_>, task: &Id, key: &str) -> TransactionResult<()> {
    if let Some(record) = get_step(txn, key)?
        && !record.blob.is_empty()
    {
        txn.delete_blob("task", task, &record.blob);
    }
    txn.delete::<KeyRecord>(key)
}

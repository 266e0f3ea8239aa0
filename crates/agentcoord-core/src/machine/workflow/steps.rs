//! Stores and deletes saved steps.

use crate::error::{Policy, Refusal};
use crate::ids::Id;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionError, TransactionResult};
use crate::record::KeyRecord;
use crate::table::{Entry, Range};
use crate::task::TaskStatus;
use crate::time::NEVER;
use crate::workflow::{SaveStep, SaveSteps, StepRecord, StepSaved, StoredKind, step_key};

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

pub(super) fn get_step(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<Option<StepRecord>> {
    let stored = txn.get::<KeyRecord>(key)?;
    Ok(stored.map(|record| StepRecord::decode(key, record)).transpose()?)
}

/// Lists the steps in a range, apart from those that are named in `keep`.
pub(super) fn list_except(txn: &mut Transaction<'_>, range: &Range, keep: &[String]) -> TransactionResult<Vec<Entry>> {
    let mut entries = txn.scan(range, limits::SAVED_STEPS + 1)?;
    entries.retain(|entry| {
        let name = entry.key().splitn(4, '/').last().unwrap_or_default();
        !keep.iter().any(|kept| kept == name)
    });
    Ok(entries)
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

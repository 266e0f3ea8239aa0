//! Stores and deletes saved steps.

use crate::error::Policy;
use crate::ids::Id;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::task;
use crate::record::KeyRecord;
use crate::table::{Entry, Range};
use crate::task::TaskStatus;
use crate::time::NEVER;
use crate::workflow::{SaveTimedStep, StepKind, StepRecord, StepSaved, step_key};

pub(in crate::machine) fn save(step: &mut Step<'_>, request: SaveTimedStep) -> StepResult<StepSaved> {
    let SaveTimedStep { save: request, took } = request;
    let (key, mut task) = task::require_claim(step, request.id.as_str(), request.token)?;
    let record_key = step_key(&task.id, request.kind.word(), &request.name);

    let earlier = get_step(step, &record_key)?;
    if earlier.is_some() && request.kind == StepKind::Step {
        return Err(Policy::KeyReused.refuse_value(&format!("step/{}", request.name)).into());
    }

    let until = request.timeout.map_or(NEVER, |timeout| step.now + timeout);
    let record = StepRecord {
        until,
        ends_at: request.timeout.map(|timeout| step.wall + timeout),
        took: match &earlier {
            Some(wait) if request.blob.is_some() => step.wall.saturating_sub(wait.at),
            _ => took,
        },
        total: request.total,
        blob: request.blob.as_ref().map(Id::to_string).unwrap_or_default(),
        ..earlier.unwrap_or_default()
    };
    put_step(step, &task.id, &record_key, record)?;

    if request.blob.is_some() {
        // A task that gets further each time isn't what's killing its workers.
        task.crashes = 0;
        task.status = TaskStatus::InProgress;
        task.note = Some(request.name);
        step.put(&key, &task)?;
    }
    Ok(StepSaved { until })
}

pub(super) fn get_step(step: &mut Step<'_>, key: &str) -> StepResult<Option<StepRecord>> {
    let stored = step.get::<KeyRecord>(key)?;
    Ok(stored.map(|record| StepRecord::decode(key, record)).transpose()?)
}

/// Lists the steps in a range, apart from those that are named in `keep`.
pub(super) fn list_except(step: &mut Step<'_>, range: &Range, keep: &[String]) -> StepResult<Vec<Entry>> {
    let mut entries = step.scan(range, limits::SAVED_STEPS + 1)?;
    entries.retain(|entry| {
        let name = entry.key().splitn(4, '/').last().unwrap_or_default();
        !keep.iter().any(|kept| kept == name)
    });
    Ok(entries)
}

/// Stores a record as the task's latest step, in place of any with the same key.
pub(super) fn put_step(step: &mut Step<'_>, task: &Id, key: &str, mut record: StepRecord) -> StepResult<()> {
    // Blobs are deleted after the new ones are stored, so one that keeps its name must be left alone.
    if get_step(step, key)?.is_some_and(|earlier| earlier.blob != record.blob) {
        delete_step(step, task, key)?;
    }

    record.seq = step.next_seq();
    record.at = step.wall;
    step.put(key, &record.encode())
}

/// Deletes a step along with its value.
pub(in crate::machine) fn delete_step(step: &mut Step<'_>, task: &Id, key: &str) -> StepResult<()> {
    if let Some(record) = get_step(step, key)?
        && !record.blob.is_empty()
    {
        step.delete_blob("task", task, &record.blob);
    }
    step.delete::<KeyRecord>(key)
}

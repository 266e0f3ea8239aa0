//! Deletes old tasks, except for those that other tasks still need.
//!
//! The tasks that are kept stay at the front of the index, and there may be more of them than one step can read. So a
//! prune is a [`Pass`] over the index, which the next step continues.

use super::cutoff::Cutoff;
use crate::history::Pruned;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::record::{DependencyRecord, FailedAttemptRecord, KeyRecord, TaskRecord};
use crate::table::{Entry, Range, Table, index};
use crate::task::TaskStatus;

/// The key that an unfinished pass is saved under.
const PASS_KEY: &str = "history/prune";

/// How far a pass over the finished tasks has come.
///
/// Between steps, it's saved in a [`KeyRecord`]. The record's `key` holds `last_kept`, and its `digest` holds the other
/// two fields: `12/1` means that 12 tasks were kept and that the pass must be repeated.
#[derive(Default)]
struct Pass {
    /// The last task that was kept, as `time/key`. Every earlier task has been kept or deleted.
    last_kept: Option<String>,
    /// How many tasks were kept. They don't count towards the limit, or they'd push out younger ones.
    kept: u64,
    /// Whether a deleted task may have been the last one to need a task that was kept.
    must_repeat: bool,
}

impl Pass {
    fn load(step: &mut Step<'_>) -> StepResult<Self> {
        let Some(saved) = step.get::<KeyRecord>(PASS_KEY)? else {
            return Ok(Self::default());
        };

        let (kept, must_repeat) = saved.digest.split_once('/').unwrap_or_default();
        Ok(Self {
            last_kept: Some(saved.key),
            kept: kept.parse().unwrap_or(0),
            must_repeat: must_repeat == "1",
        })
    }

    /// Saves the pass for the next step. If it hasn't kept anything, that step can simply start over.
    fn save(self, step: &mut Step<'_>) -> StepResult<()> {
        let Some(last_kept) = self.last_kept else {
            return Ok(());
        };

        let digest = format!("{}/{}", self.kept, u8::from(self.must_repeat));
        step.put_key_record(Some(PASS_KEY.to_owned()), last_kept, digest, limits::KEY_TTL)
    }

    /// Returns the part of the index that the pass hasn't covered yet.
    fn remaining(&self) -> Range {
        let all = index::finals(Table::Task);
        match self.last_kept.as_ref().and_then(|position| position.split_once('/')) {
            Some((finished_at, key)) => all.after(&Entry::of(&["final", Table::Task.name(), finished_at, key])),
            None => all,
        }
    }
}

/// Continues the current pass, or starts one. Returns whether there's more to do.
pub(super) fn prune(step: &mut Step<'_>, cutoff: &Cutoff, pruned: &mut Pruned) -> StepResult<bool> {
    let mut pass = Pass::load(step)?;
    let mut reads = 0;

    // Scan one more than a step can read, to find out whether anything is left.
    for entry in step.scan(&pass.remaining(), limits::PRUNE_READS + 1)? {
        let [_, _, finished_at, key] = entry.parts()[..] else {
            continue;
        };

        let finished_count = step.state.counts.finals(Table::Task).saturating_sub(pass.kept);
        if cutoff.keeps(finished_at, finished_count) {
            break;
        }
        if step.is_full() || reads >= limits::PRUNE_READS {
            pass.save(step)?;
            return Ok(true);
        }

        let dependents = step.scan(&Range::under(&["dep", key]), limits::DEPENDENCIES + 1)?;
        reads += 1 + dependents.len();
        if is_needed(step, &dependents)? {
            pass.last_kept = Some(format!("{finished_at}/{key}"));
            pass.kept += 1;
            continue;
        }

        if !delete_task(step, key, &mut pass)? {
            pass.save(step)?;
            return Ok(true);
        }
        pruned.tasks += 1;
    }

    // The pass is complete, so the next one starts from the beginning.
    if step.get::<KeyRecord>(PASS_KEY)?.is_some() {
        step.delete::<KeyRecord>(PASS_KEY)?;
    }
    Ok(pass.must_repeat)
}

/// Whether any of a task's dependents may still run. That includes failed and cancelled ones, which can be retried.
fn is_needed(step: &mut Step<'_>, dependents: &[Entry]) -> StepResult<bool> {
    // There are too many to check in one step, so the task has to wait until some of them have been deleted.
    if dependents.len() > limits::DEPENDENCIES {
        return Ok(true);
    }

    // A dependency record's key is `<dependency>/<dependent>`.
    for (_, key) in dependents.iter().filter_map(|entry| entry.key().split_once('/')) {
        let dependent = step.get::<TaskRecord>(key)?;
        if dependent.is_some_and(|task| task.status != TaskStatus::Completed) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Deletes a task, after its dependency records and failed attempts. Returns `false` if it has to wait for a
/// later step, for example because this one is full.
///
/// Its idempotency key stays until it expires, so that a repeated request doesn't recreate a task that's been done.
fn delete_task(step: &mut Step<'_>, key: &str, pass: &mut Pass) -> StepResult<bool> {
    let Some(mut task) = step.get::<TaskRecord>(key)? else {
        return Ok(true);
    };
    if task.dependents_due.is_some() {
        // Some dependents don't know yet how it ended.
        return Ok(false);
    }

    for entry in step.scan(&index::needs(key), limits::WORK_PER_STEP)? {
        step.delete::<DependencyRecord>(entry.key())?;
        // The pass may have kept an earlier task only because this one depended on it.
        if pass.kept > 0 {
            pass.must_repeat = true;
        }
    }

    // Delete the newest failed attempt first, so that the ones that are left are still numbered from 1.
    while !step.is_full()
        && let Some(number) = task.failed_attempts
    {
        step.delete::<FailedAttemptRecord>(&FailedAttemptRecord::key(key, number))?;
        let remaining = number.saturating_sub(1);
        task.failed_attempts = (remaining > 0).then_some(remaining);
    }
    // The number of failed attempts tells a later step where to continue.
    if step.is_full() {
        step.put(key, &task)?;
        return Ok(false);
    }

    let blobs = [
        (task.has_description, task.description_name()),
        (task.has_payload, "payload"),
        (task.has_result, "result"),
    ];
    for (_, field) in blobs.into_iter().filter(|(has, _)| *has == Some(true)) {
        step.delete_blob("task", &task.id, field);
    }
    step.delete::<TaskRecord>(key)?;
    Ok(true)
}

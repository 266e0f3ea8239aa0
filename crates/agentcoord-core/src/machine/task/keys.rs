//! The idempotency keys of tasks.
//!
//! For its first day, a key is stored under `task/`, and can't be used for different content. If its task still needs
//! it then, it moves to `kept-task/`, where it only matches the same content. It stays there for as long as the task,
//! and only gets an expiry if it has to outlast it.

use crate::key_table::KeyKind;
use crate::machine::step::{Step, StepResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::NewTask;
use crate::time::NEVER;

/// Finds the task that a creation repeats. If there's none, the key is free for the new task.
pub(super) fn find_by_key(step: &mut Step<'_>, new: &NewTask) -> StepResult<Option<KeyRecord>> {
    let Some(name) = &new.key else {
        return Ok(None);
    };
    let fresh_key = KeyKind::TaskKey.key(name);
    if let Some(fresh) = step.check_idempotency_key(Some(&fresh_key), &new.digest)? {
        return Ok(Some(fresh));
    }
    // A step only processes a few due items, so it may not have moved yet.
    expire_key(step, &fresh_key)?;

    let kept_key = KeyKind::KeptTaskKey.key(name);
    let Some(kept) = step.get::<KeyRecord>(&kept_key)? else {
        return Ok(None);
    };
    let is_held = if kept.expires == NEVER {
        let task = step.get::<TaskRecord>(&kept.key)?;
        task.is_some_and(|task| task.holds_key(name, step.wall))
    } else {
        kept.expires > step.now
    };
    if is_held && kept.digest == new.digest {
        return Ok(Some(kept));
    }

    step.delete::<KeyRecord>(&kept_key)?;
    Ok(None)
}

/// Ends a key's first day.
pub(in crate::machine) fn expire_key(step: &mut Step<'_>, fresh_key: &str) -> StepResult<()> {
    let Some(mut record) = step.get::<KeyRecord>(fresh_key)? else {
        return Ok(());
    };
    step.delete::<KeyRecord>(fresh_key)?;

    // A retry would make a failed task unfinished again.
    let name = &fresh_key[KeyKind::TaskKey.prefix().len()..];
    let task = step.get::<TaskRecord>(&record.key)?;
    if task.is_some_and(|task| task.holds_key(name, step.wall) || task.status.is_retriable()) {
        record.expires = NEVER;
        step.put(&KeyKind::KeptTaskKey.key(name), &record)?;
    }
    Ok(())
}

/// Lets the key of a task that's being deleted run out.
pub(in crate::machine) fn release_key(step: &mut Step<'_>, key: &str, task: &TaskRecord) -> StepResult<()> {
    let Some(name) = &task.key else {
        return Ok(());
    };
    let kept_key = KeyKind::KeptTaskKey.key(name);
    let left = task.key_time_left(step.wall);

    let mut record = step.get::<KeyRecord>(&kept_key)?;
    if record.is_none() && left > 0 {
        record = step.get(&KeyKind::TaskKey.key(name))?;
    }
    match record.filter(|record| record.key == key) {
        Some(record) if left > 0 => step.put_key_record(Some(kept_key), record.key, record.digest, left),
        Some(_) => step.delete::<KeyRecord>(&kept_key),
        None => Ok(()),
    }
}

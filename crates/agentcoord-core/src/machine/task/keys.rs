//! The idempotency keys of tasks.
//!
//! For its first day, a key is stored under `task/`, and can't be used for different content. If its task still needs
//! it then, it moves to `kept-task/`, where it only matches the same content. It stays there for as long as the task,
//! and only gets an expiry if it has to outlast it.

use crate::error::Policy;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::NewTask;
use crate::time::NEVER;

/// Finds the task that a creation repeats. If there's none, the key is free for the new task.
pub(super) fn find_by_key(
    txn: &mut Transaction<'_>,
    new: &NewTask,
    guards_old_keys: bool,
) -> TransactionResult<Option<KeyRecord>> {
    let Some(name) = &new.key else {
        return Ok(None);
    };
    let fresh_key = KeyKind::TaskKey.key(name);
    if let Some(fresh) = txn.check_idempotency_key(Some(&fresh_key), &new.digest)? {
        return Ok(Some(fresh));
    }
    // A transaction only processes a few due items, so it may not have moved yet.
    expire_key(txn, &fresh_key)?;

    let kept_key = KeyKind::KeptTaskKey.key(name);
    let Some(kept) = txn.get::<KeyRecord>(&kept_key)? else {
        return Ok(None);
    };
    let is_held = if kept.expires == NEVER {
        let task = txn.get::<TaskRecord>(&kept.key)?;
        task.is_some_and(|task| task.holds_key(name, txn.wall))
    } else {
        kept.expires > txn.now
    };
    if is_held && kept.digest == new.digest {
        return Ok(Some(kept));
    }
    if is_held && guards_old_keys {
        return Err(Policy::KeyReused.refuse_value(&kept_key).into());
    }

    txn.delete::<KeyRecord>(&kept_key)?;
    Ok(None)
}

/// Returns the task that has a key, with its short ID.
pub(in crate::machine) fn find_holder(
    txn: &mut Transaction<'_>,
    name: &str,
) -> TransactionResult<Option<(String, TaskRecord)>> {
    for kind in [KeyKind::TaskKey, KeyKind::KeptTaskKey] {
        // Another task may have been given a pruned one's short ID.
        if let Some(used) = txn.get::<KeyRecord>(&kind.key(name))?
            && let Some(task) = txn.get::<TaskRecord>(&used.key)?
            && task.key.as_deref() == Some(name)
        {
            return Ok(Some((used.key, task)));
        }
    }
    Ok(None)
}

/// Ends a key's first day.
pub(in crate::machine) fn expire_key(txn: &mut Transaction<'_>, fresh_key: &str) -> TransactionResult<()> {
    let Some(mut record) = txn.get::<KeyRecord>(fresh_key)? else {
        return Ok(());
    };
    txn.delete::<KeyRecord>(fresh_key)?;

    // A retry would make a failed task unfinished again.
    let name = &fresh_key[KeyKind::TaskKey.prefix().len()..];
    let task = txn.get::<TaskRecord>(&record.key)?;
    if task.is_some_and(|task| task.holds_key(name, txn.wall) || task.status.is_retriable()) {
        record.expires = NEVER;
        txn.put(&KeyKind::KeptTaskKey.key(name), &record)?;
    }
    Ok(())
}

/// Lets the key of a task that's being deleted run out.
pub(in crate::machine) fn release_key(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<()> {
    let Some(name) = &task.key else {
        return Ok(());
    };
    let kept_key = KeyKind::KeptTaskKey.key(name);
    let left = task.key_time_left(txn.wall);

    let mut record = txn.get::<KeyRecord>(&kept_key)?;
    if record.is_none() && left > 0 {
        record = txn.get(&KeyKind::TaskKey.key(name))?;
    }
    match record.filter(|record| record.key == key) {
        Some(record) if left > 0 => txn.put_key_record(Some(kept_key), record.key, record.digest, left),
        Some(_) => txn.delete::<KeyRecord>(&kept_key),
        None => Ok(()),
    }
}

//! Finds out whether a task is still to be [cancelled](super::cancelling) from a list. Every claim checks.

use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};

/// Where the lists from `task/cancel_many` are stored. A list of subtasks is in their parent's folder instead.
pub(super) const SELECTION_FOLDER: &str = "selection";

/// Returns whether a task is on a list, or is going to be once one of its ancestors has been cancelled.
pub(super) fn is_being_cancelled(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<bool> {
    // Lists are due at time 0, so there's nothing to read unless something else is too.
    if txn.state.next_due > 0 {
        return Ok(false);
    }

    let mut key = key.to_owned();
    for _ in 0..limits::WORK_PER_STEP {
        let Some(task) = txn.get::<TaskRecord>(&key)?.filter(|task| !task.status.is_final()) else {
            break;
        };
        if is_listed(txn, SELECTION_FOLDER, &key)? {
            return Ok(true);
        }

        let Some(origin) = task.facts().origin() else { break };
        if is_listed(txn, origin.task, &key)? {
            return Ok(true);
        }
        origin.task.clone_into(&mut key);
    }
    Ok(false)
}

fn is_listed(txn: &mut Transaction<'_>, folder: &str, key: &str) -> TransactionResult<bool> {
    let lists = KeyKind::Cancellation.entries_expiring_at(0, folder);
    for entry in txn.scan(&lists, limits::WORK_PER_STEP)? {
        if let Some(list) = txn.get::<KeyRecord>(entry.key())?
            && list.key.split_terminator(',').any(|listed| listed == key)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

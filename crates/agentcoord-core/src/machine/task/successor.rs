//! Makes a rerun wait for the task that had its key. Mirrors `lua/reruns.lua`.
//!
//! The key always passes to the newest task. If the one before it is unfinished, that's its *predecessor*, which it
//! waits for as for a dependency, until [`release_successor`] removes that.

use super::cleanup;
use super::dependency::{add_dependency, remove_dependency};
use super::placement::enqueue;
use super::stopping::wait_for_run;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::record::{DependencyRecord, TaskRecord};
use crate::task::{DependencyState, TaskStatus};

/// Makes a task wait for whatever is left of the one that had its key before it. The caller then stores the task.
/// Returns the earlier tasks that have failed.
pub(super) fn follow(
    txn: &mut Transaction<'_>,
    holder: &str,
    key: &str,
    task: &mut TaskRecord,
) -> TransactionResult<Vec<String>> {
    // If the holder was cancelled while it was waiting, its own predecessor may still be running.
    let before_holder = txn.get::<TaskRecord>(holder)?.and_then(|holder| holder.predecessor);

    let mut failed = Vec::new();
    for earlier_key in std::iter::once(holder).chain(before_holder.as_deref()) {
        let earlier = txn.get::<TaskRecord>(earlier_key)?;
        let Some(earlier) = earlier.filter(|earlier| earlier.key == task.key) else {
            break;
        };
        if earlier.status != TaskStatus::Completed {
            txn.update_task(earlier_key, |earlier| earlier.superseded_by = Some(key.to_owned()))?;
        }
        if !earlier.status.is_final() {
            task.predecessor = Some(earlier_key.to_owned());
            // If the request itself depends on that task, it wants that to complete.
            if wait_for(txn, earlier_key, key, task)? {
                txn.update_task(earlier_key, |earlier| earlier.successor = Some(key.to_owned()))?;
            }
            break;
        }

        if wait_for_run(txn, earlier_key, key, task)? {
            task.predecessor = Some(earlier_key.to_owned());
        }
        for cleanup in cleanup::list_unfinished(txn, earlier_key, &earlier)? {
            wait_for(txn, &cleanup, key, task)?;
        }
        if earlier.status.has_failed() {
            failed.push(earlier_key.to_owned());
        }
    }
    Ok(failed)
}

/// Adds a dependency on an unfinished task. Returns `false` if there already is one.
fn wait_for(txn: &mut Transaction<'_>, other: &str, key: &str, task: &mut TaskRecord) -> TransactionResult<bool> {
    if txn
        .get::<DependencyRecord>(&DependencyRecord::key(other, key))?
        .is_some()
    {
        return Ok(false);
    }
    add_dependency(txn, key, task, other.to_owned(), DependencyState::Open, None)?;
    Ok(true)
}

/// Lets the successor of a task that has just finished continue, once any cleanup has.
pub(super) fn release_successor(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    if let Some(next_key) = task.successor.clone()
        && let Some(mut next) = txn.get::<TaskRecord>(&next_key)?
        && remove_dependency(txn, &next_key, &mut next, key)?
    {
        let failed = follow(txn, key, &next_key, &mut next)?;
        // A successor that has been cancelled supersedes nothing.
        if next.status != TaskStatus::Blocked {
            return txn.put(&next_key, &next);
        }

        for earlier in failed {
            txn.work.cue(Cue::Superseded, &earlier);
        }
        enqueue(txn, &next_key, next)?;
    }
    Ok(())
}

/// Returns whether a finished task has to be kept, because its key only leads to a running task through it.
pub(in crate::machine) fn has_unfinished_predecessor(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
) -> TransactionResult<bool> {
    match &task.predecessor {
        Some(predecessor) => Ok(!txn.has_finished(predecessor)?),
        None => Ok(false),
    }
}

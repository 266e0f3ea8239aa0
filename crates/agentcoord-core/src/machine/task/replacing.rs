//! Cancels a group's unfinished tasks in favor of a new one. Mirrors `replace_tasks` in `lua/groups.lua`.

use super::cancelling::{cancel_task, describe_cancellation};
use super::cleanup;
use super::group::{drain, wait_for_cleanup};
use crate::error::{Noun, Refusal};
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::{Group, TaskReason};

/// Clears the way for the task `new_key`, which `by` is about to add to a group.
pub(super) fn replace_tasks(txn: &mut Transaction<'_>, name: &str, new_key: &str, by: &str) -> TransactionResult<()> {
    let keys = list_superseded(txn, name)?;
    if keys.len() > limits::REPLACED_TASKS {
        return Err(Refusal::WrongState {
            noun: Noun::Task,
            id: new_key.to_owned(),
            actual: "replacing too many".to_owned(),
            expected: name.to_owned(),
        }
        .into());
    }

    let reason = describe_cancellation(by, Some(format!("replaced by task {new_key}")));
    for key in keys {
        let task = txn.get::<TaskRecord>(&key)?.unwrap_or_default();
        cancel_task(txn, &key, task, reason.clone(), TaskReason::Plain)?;

        // With a limit above 1, a group doesn't usually wait for cleanups.
        let task = txn.get::<TaskRecord>(&key)?.unwrap_or_default();
        for cleanup_key in cleanup::list_own_unfinished(txn, &key, &task)? {
            let mut cleanup = txn.get::<TaskRecord>(&cleanup_key)?.unwrap_or_default();
            wait_for_cleanup(txn, &mut cleanup)?;
            txn.put(&cleanup_key, &cleanup)?;
        }
    }

    // Only the runs that are still stopping have places now.
    drain(txn, name)
}

/// Lists a group's unfinished tasks, or at least more than can be replaced. Those with a place come last, so that
/// the others don't get it. A replacement that has failed is listed too, or a bulk retry could revive it.
fn list_superseded(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<Vec<String>> {
    let admitted = txn.get::<Group>(name)?.unwrap_or_default().admitted;
    let open = txn.list_keys(&["open", name], limits::REPLACED_TASKS + 1)?;
    let (with_place, mut keys): (Vec<_>, Vec<_>) = open.into_iter().partition(|key| admitted.contains(key));
    keys.extend(with_place);
    Ok(keys)
}

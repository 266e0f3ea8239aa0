//! Cancels a group's unfinished tasks in favor of a new one. Mirrors `replace_tasks` in `lua/groups.lua`.

use super::cancelling::{cancel_task, describe_cancellation};
use super::cleanup;
use super::group::{drain, wait_for_cleanup};
use super::line::Line;
use crate::error::{Noun, Refusal};
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::{Group, Hold, Roster, TaskReason};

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
        cancel_task(txn, &key, task.clone(), reason.clone(), TaskReason::Plain)?;

        // With a limit above 1, a group doesn't usually wait for cleanups.
        for cleanup in cleanup::list_own_unfinished(txn, &key, &task)? {
            wait_for_cleanup(txn, name, &cleanup)?;
        }
    }

    // Only the runs that are still stopping have places now.
    drain(txn, name)
}

/// Lists a group's unfinished tasks, or at least more than can be replaced. Those in line come first, so that they
/// don't get the places of the others. A replacement that has failed is listed too, or a bulk retry could revive it.
fn list_superseded(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<Vec<String>> {
    let limit = limits::REPLACED_TASKS + 1;
    let in_line = Line::new(Hold::Group, name).front(txn, limit)?;

    let mut candidates = Vec::from_iter(in_line.iter().map(Roster::parse_task));
    candidates.extend(Roster::Outside.list(txn, name, limit)?);
    candidates.extend(txn.get_typed::<Group>(name)?.unwrap_or_default().admitted);

    let mut keys = Vec::new();
    for key in candidates {
        let status = txn.get::<TaskRecord>(&key)?.map(|task| task.status);
        if status.is_none_or(|status| status.is_final() && !status.has_failed()) {
            // An earlier release has finished it.
            Roster::Outside.remove(txn, name, &key)?;
        } else if !keys.contains(&key) {
            keys.push(key);
        }
    }
    Ok(keys)
}

//! Finds the tasks that a subtask belongs to. Mirrors `list_ancestors` in `lua/retries.lua`.

use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;

/// Lists a task's parent, that one's parent and so on, with their short IDs.
pub(super) fn list_ancestors(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
) -> TransactionResult<Vec<(String, TaskRecord)>> {
    let find_parent = |task: &TaskRecord| task.facts().origin().map(|origin| origin.task.to_owned());

    let mut ancestors = Vec::new();
    let mut next = find_parent(task);
    // A pruned parent's short ID can be reused, so there could be a cycle.
    while ancestors.len() < limits::WAIT_READS
        && let Some(key) = next
        && let Some(parent) = txn.get::<TaskRecord>(&key)?
    {
        next = find_parent(&parent);
        ancestors.push((key, parent));
    }
    Ok(ancestors)
}

//! Parks a task whose replay has refused a call. Mirrors `lua/retries.lua`.
//!
//! A parked task is blocked, with nothing due. It keeps its key, and its place in an ordered group.

use super::claimed::end_claim;
use super::lineage::list_ancestors;
use super::placement::wait_outside;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::TaskStatus;

/// Returns whether a task's failure would start its own cleanup, or fail an ancestor that has one.
pub(super) fn would_start_cleanup(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<bool> {
    if task.cleanup.is_some() {
        return Ok(true);
    }
    for (_, parent) in list_ancestors(txn, task)? {
        if !parent.status.is_final() && parent.cleanup.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn park(txn: &mut Transaction<'_>, key: &str, mut task: TaskRecord) -> TransactionResult<TaskStatus> {
    end_claim(txn, key, &mut task)?;
    task.status = TaskStatus::Blocked;
    task.set_note(None);
    wait_outside(txn, key, &task)
}

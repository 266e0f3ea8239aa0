//! Parks a task whose replay has refused a call. Mirrors `lua/retries.lua`.
//!
//! A parked task is blocked, with nothing due. So the previous release never claims it, keeps its key and its place in
//! an ordered group, and can cancel it.

use super::claimed::end_claim;
use super::extras::get_extras;
use super::group::find_membership;
use super::line::marker;
use super::lineage::list_ancestors;
use super::placement::wait_outside;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::TaskStatus;
use crate::time::NEVER;

/// Returns whether a task's failure would start its own cleanup, or fail an ancestor that has one.
pub(super) fn would_start_cleanup(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<bool> {
    if get_extras(txn, task)?.cleanup.is_some() {
        return Ok(true);
    }
    for (_, parent) in list_ancestors(txn, task)? {
        if !parent.status.is_final() && get_extras(txn, &parent)?.cleanup.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn park(txn: &mut Transaction<'_>, key: &str, mut task: TaskRecord) -> TransactionResult<TaskStatus> {
    end_claim(txn, key, &mut task)?;
    task.status = TaskStatus::Blocked;
    task.set_note(None);
    txn.put(&KeyKind::Parked.key(key), &marker(NEVER))?;

    let member = find_membership(txn, &task)?;
    wait_outside(txn, key, &task, member.as_ref())
}

/// Takes a task off the list, if it's parked. The caller then changes its status.
pub(super) fn unpark(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    if task.facts().is_parked() {
        txn.delete_if_stored::<KeyRecord>(&KeyKind::Parked.key(key))?;
    }
    Ok(())
}

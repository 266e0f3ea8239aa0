//! Reads and writes a task's [`TaskExtras`]. Mirrors the functions with the same names in `lua/tasks.lua`.

use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::task::TaskExtras;
use crate::time::NEVER;

pub(in crate::machine) fn get_extras(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<TaskExtras> {
    Ok(txn.get_typed(task.id.as_str())?.unwrap_or_default())
}

pub(super) fn put_extras(txn: &mut Transaction<'_>, task: &TaskRecord, extras: &TaskExtras) -> TransactionResult<()> {
    txn.put_typed(task.id.as_str(), extras, NEVER)
}

/// Records that a task has been claimed. Its count of attempts can't say so, because a release takes the attempt back.
pub(super) fn record_claim(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    // Only a task with a key can have the mark, which saves the others a read.
    if task.key.is_none() {
        return Ok(());
    }

    let mut extras = get_extras(txn, task)?;
    if extras.is_unclaimed.take().is_some() {
        put_extras(txn, task, &extras)?;
    }
    Ok(())
}

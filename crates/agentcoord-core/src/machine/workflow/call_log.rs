//! Stores and deletes a task's call log.

use super::steps::record_history;
use crate::error::Policy;
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::KeyRecord;
use crate::task::TaskChanged;
use crate::time::NEVER;
use crate::workflow::{CallLogRecord, SaveCallLog};

pub(in crate::machine) fn log(txn: &mut Transaction<'_>, request: SaveCallLog) -> TransactionResult<TaskChanged> {
    let (key, task) = task::require_claim(txn, request.id.as_str(), request.token)?;

    let earlier = txn.get_typed::<CallLogRecord>(task.id.as_str())?;
    if let Some(earlier) = &earlier {
        // A write that the handler has cancelled may arrive after the next one.
        if earlier.revision >= request.log.revision || earlier.blob == request.log.blob {
            return Err(Policy::KeyReused.refuse_value(&KeyKind::CallLog.key(&key)).into());
        }
        txn.delete_blob("task", &task.id, &earlier.blob);
    }
    record_history(txn, &key, &task)?;
    txn.put_typed(task.id.as_str(), &request.log, NEVER)?;
    Ok(TaskChanged {
        key,
        status: task.status,
    })
}

/// Updates the log for a manual retry, which starts the count of attempts again.
pub(super) fn reopen_calls(txn: &mut Transaction<'_>, task: &Id, resume: bool) -> TransactionResult<()> {
    let stored = txn.get_typed::<CallLogRecord>(task.as_str())?;
    let Some(mut log) = stored.or_else(|| resume.then(CallLogRecord::default)) else {
        return Ok(());
    };
    log.reopened = std::mem::take(&mut log.ended_by);
    log.continued_call = log.refused_call.take();
    log.is_resumed = resume;
    log.reaction = None;
    log.has_unnamed_reaction = false;
    log.refunded_attempts = 0;
    txn.put_typed(task.as_str(), &log, NEVER)
}

pub(in crate::machine) fn delete_call_log(txn: &mut Transaction<'_>, task: &Id) -> TransactionResult<()> {
    let Some(log) = txn.get_typed::<CallLogRecord>(task.as_str())? else {
        return Ok(());
    };
    txn.delete_blob("task", task, &log.blob);
    txn.delete::<KeyRecord>(&KeyKind::CallLog.key(task))
}

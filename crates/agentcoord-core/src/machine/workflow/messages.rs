//! Stores and deletes the messages to a task.

use super::waits::recheck;
use crate::error::{Noun, Refusal};
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::workflow::{LetterRecord, SendToTask, Sent, letter_name};

pub(in crate::machine) fn send(txn: &mut Transaction<'_>, request: SendToTask) -> TransactionResult<Sent> {
    let by = txn.require_principal()?;
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, request.id.as_str(), |record| &record.id)?;

    if let Some(used) = &request.key
        && !txn.list_keys(&["letter", task.id.as_str(), used], 1)?.is_empty()
    {
        txn.refused_blobs.insert(0);
        return Ok(Sent { key, duplicate: true });
    }
    if task.status.is_final() {
        return Err(task::wrong_state(&key, task.status, "unfinished"));
    }

    let sent = task.messages_sent.unwrap_or(0) + 1;
    if sent as usize > limits::TASK_MESSAGES {
        return Err(Refusal::WrongState {
            noun: Noun::Task,
            id: key,
            actual: "full".to_owned(),
            expected: format!("below its limit of {} messages", limits::TASK_MESSAGES),
        }
        .into());
    }

    let letter = LetterRecord {
        blob: request.blob.to_string(),
        key: request.key,
        by,
        at: txn.wall,
        arrived: txn.now,
        trace_context: request.trace_context,
    };
    txn.put(&letter_name(&task.id, sent), &letter)?;
    task.messages_sent = Some(sent);
    txn.put(&key, &task)?;

    recheck(txn, &key)?;
    Ok(Sent { key, duplicate: false })
}

pub(in crate::machine) fn delete_messages(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    for name in (1..=task.messages_sent.unwrap_or(0)).map(|number| letter_name(&task.id, number)) {
        if let Some(letter) = txn.get::<LetterRecord>(&name)? {
            txn.delete_blob("task", &task.id, &letter.blob);
            txn.delete::<LetterRecord>(&name)?;
        }
    }
    Ok(())
}

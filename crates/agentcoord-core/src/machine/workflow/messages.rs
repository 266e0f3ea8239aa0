//! Stores and deletes the messages to a task.

use super::waits::recheck;
use crate::error::{Noun, Refusal};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::request::KeyRecord;
use crate::time::NEVER;
use crate::workflow::{LetterRecord, MailboxRecord, SendToTask, Sent, letter_name};

pub(in crate::machine) fn send(txn: &mut Transaction<'_>, request: SendToTask) -> TransactionResult<Sent> {
    let by = txn.require_principal()?;
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, request.id.as_str(), |record| &record.id)?;

    let used_key = request.key.as_ref().map(|key| letter_key(&task.id, key));
    if txn.check_idempotency_key(used_key.as_deref(), "")?.is_some() {
        txn.refused_blobs.insert(0);
        return Ok(Sent { key, duplicate: true });
    }
    if task.status.is_final() {
        return Err(task::wrong_state(&key, task.status, "unfinished"));
    }

    let mailbox = txn.get_typed::<MailboxRecord>(task.id.as_str())?.unwrap_or_default();
    let sent = mailbox.sent + 1;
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
    txn.put_typed(&letter_name(&task.id, sent), &letter, NEVER)?;
    txn.put_typed(task.id.as_str(), &MailboxRecord { sent, ..mailbox }, NEVER)?;
    txn.put_key_record(used_key, String::new(), String::new(), NEVER - txn.now)?;

    recheck(txn, &key)?;
    Ok(Sent { key, duplicate: false })
}

pub(in crate::machine) fn delete_messages(txn: &mut Transaction<'_>, task: &Id) -> TransactionResult<()> {
    let Some(mailbox) = txn.get_typed::<MailboxRecord>(task.as_str())? else {
        return Ok(());
    };

    for name in (1..=mailbox.sent).map(|number| letter_name(task, number)) {
        let Some(letter) = txn.get_typed::<LetterRecord>(&name)? else {
            continue;
        };
        if let Some(key) = &letter.key {
            txn.delete::<KeyRecord>(&letter_key(task, key))?;
        }
        txn.delete_blob("task", task, &letter.blob);
        txn.delete::<KeyRecord>(&KeyKind::Letter.key(name))?;
    }
    txn.delete::<KeyRecord>(&KeyKind::Mailbox.key(task))
}

fn letter_key(task: &Id, key: &str) -> String {
    KeyKind::LetterKey.key(format_args!("{task}/{key}"))
}

//! Stores and deletes the messages to a task, and passes on those that a chat hasn't read. Mirrors `lua/messages.lua`.

use super::waits::announce;
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, SHORT_ID};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::task;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::index;
use crate::task::{CreateTasks, Membership, TaskStatus};
use crate::workflow::{Arrival, LetterRecord, SendToTask, Sent, chat_scope, letter_name};

pub(in crate::machine) fn send(txn: &mut Transaction<'_>, request: SendToTask) -> TransactionResult<Sent> {
    let by = txn.require_principal()?;
    let chat = request
        .start
        .as_ref()
        .and_then(|start| start.tasks.first()?.key.clone());
    let found = match &chat {
        Some(name) => task::find_holder(txn, name)?,
        None => Some(resolve(txn, request.id.as_str())?),
    };

    if let Some(used) = &request.key {
        let task = found.as_ref().map(|(_, task)| task);
        if let Some(key) = find_recipient(txn, task, chat.as_deref(), used)? {
            txn.refused_blobs.extend(0..txn.call.blobs.len());
            return Ok(Sent { key, duplicate: true });
        }
    }

    let key = match request.start {
        Some(start) => find_or_start(txn, found, *start, &by)?,
        None => found.unwrap_or_default().0,
    };
    let mut task = txn.get::<TaskRecord>(&key)?.unwrap_or_default();
    if task.status.is_final() {
        return Err(task::wrong_state(&key, task.status, "unfinished"));
    }
    if count_room(&task) == 0 {
        return Err(Refusal::WrongState {
            noun: Noun::Task,
            id: key,
            actual: "full".to_owned(),
            expected: format!("below its limit of {} messages", limits::TASK_MESSAGES),
        }
        .into());
    }

    if chat.is_some() {
        task.is_chat = Some(true);
    }
    let letter = LetterRecord {
        blob: request.blob.to_string(),
        owner: request.id,
        by,
        at: txn.wall,
        arrived: txn.now,
        seq: txn.next_seq(),
        is_read: None,
        key: request.key,
        trace_context: request.trace_context,
        topic: request.topic,
        chat: None,
    };
    deliver(txn, &key, task, vec![letter])?;
    Ok(Sent { key, duplicate: false })
}

fn resolve(txn: &mut Transaction<'_>, id: &str) -> TransactionResult<(String, TaskRecord)> {
    txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)
}

fn count_room(task: &TaskRecord) -> usize {
    limits::TASK_MESSAGES.saturating_sub(task.messages_sent.unwrap_or(0) as usize)
}

/// A task that's stuck behind a lost dependency is as good as finished.
fn may_receive(task: &TaskRecord) -> bool {
    !task.status.is_final() && task.lost.is_none()
}

/// Returns the short ID of the task that has been sent a message with this idempotency key, if any.
fn find_recipient(
    txn: &mut Transaction<'_>,
    task: Option<&TaskRecord>,
    chat: Option<&str>,
    used: &str,
) -> TransactionResult<Option<String>> {
    let chat = chat.or(task.and_then(|task| task.is_chat.and(task.key.as_deref())));
    let scopes = [task.map(|task| task.id.to_string()), chat.map(chat_scope)];

    for scope in scopes.into_iter().flatten() {
        if let Some(letter) = txn.list_keys(&["letter", &scope, used], 1)?.pop() {
            let (id, _) = letter.split_once('/').unwrap_or_default();
            return Ok(Some(resolve(txn, id)?.0));
        }
    }
    Ok(None)
}

/// Returns the short ID of the key's task, or starts a new task if it can't receive a message.
fn find_or_start(
    txn: &mut Transaction<'_>,
    holder: Option<(String, TaskRecord)>,
    mut start: CreateTasks,
    by: &str,
) -> TransactionResult<String> {
    let mut options = start.options.pop().unwrap_or_default();
    // The message's blob comes first.
    let blobs = 1..txn.call.blobs.len();

    match holder.filter(|(_, task)| may_receive(task)) {
        Some((_, task)) if task.definition != options.definition => {
            let name = task.key.unwrap_or_default();
            Err(Policy::KeyReused.refuse_value(&KeyKind::TaskKey.key(name)).into())
        }
        Some((key, _)) => {
            txn.refused_blobs.extend(blobs);
            Ok(key)
        }
        None => {
            options.rerun = true;
            Ok(task::create_task(txn, start.tasks.remove(0), options, by, false, blobs)?.key)
        }
    }
}

/// Adds messages to an unfinished task, and stores the task.
fn deliver(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    letters: Vec<LetterRecord>,
) -> TransactionResult<()> {
    let mut number = task.messages_sent.unwrap_or(0);
    task.messages_sent = Some(number + u32::try_from(letters.len()).unwrap_or(0));
    txn.put(key, &task)?;

    for mut letter in letters {
        number += 1;
        letter.chat = task.is_chat.and(task.key.clone());
        txn.put(&letter_name(&task.id, number), &letter)?;
        announce(txn, key, Some(letter.topic.as_deref().unwrap_or_default()))?;
    }
    Ok(())
}

pub(super) fn mark_read(txn: &mut Transaction<'_>, task: &Id, number: u32, is_read: bool) -> TransactionResult<()> {
    let name = letter_name(task, number);
    let Some(mut letter) = txn.get::<LetterRecord>(&name)? else {
        return Ok(());
    };
    letter.is_read = is_read.then_some(true);
    txn.put(&name, &letter)
}

/// Gives a finished chat's unread messages to the next task with its key, or else lists it for a person.
pub(super) fn pass_on_unread(txn: &mut Transaction<'_>, key: &str, chat: &TaskRecord) -> TransactionResult<()> {
    let limit = limits::TASK_MESSAGES + limits::STEPS_AT_ONCE;
    let mut unread = txn.scan(&index::arrivals(chat.id.as_str()), limit)?;
    unread.retain(|entry| Arrival::parse(entry).is_some_and(|arrival| arrival.number > 0));
    if unread.is_empty() || !chat.status.is_final() {
        return Ok(());
    }

    // A handler that never reads a message would start successors forever.
    let has_read = unread.len() < chat.messages_sent.unwrap_or(0) as usize;
    let next = if chat.status == TaskStatus::Completed && has_read {
        find_successor(txn, key, chat)?
    } else {
        None
    };
    let Some((next_key, mut next)) = next.filter(|(_, next)| count_room(next) >= unread.len()) else {
        return txn.update_task(key, |chat| chat.unread = u32::try_from(unread.len()).ok());
    };

    let mut letters = Vec::new();
    for entry in unread {
        letters.extend(txn.get::<LetterRecord>(entry.key())?);
        txn.delete::<LetterRecord>(entry.key())?;
    }
    next.is_chat = Some(true);
    deliver(txn, &next_key, next, letters)
}

/// Returns the task that continues a completed chat. That's a new one, unless a rerun has taken the key already.
fn find_successor(
    txn: &mut Transaction<'_>,
    key: &str,
    chat: &TaskRecord,
) -> TransactionResult<Option<(String, TaskRecord)>> {
    let name = chat.key.as_deref().unwrap_or_default();
    if let Some((other, holder)) = task::find_holder(txn, name)?.filter(|(other, _)| other != key) {
        let is_same_work = may_receive(&holder) && holder.definition == chat.definition;
        return Ok(is_same_work.then_some((other, holder)));
    }

    let (id, seq) = task::choose_id(txn, &chat.id)?;
    let next_key = id.as_str()[..SHORT_ID].to_owned();
    let next = copy_task(chat.clone(), id, seq, txn.wall);
    if chat.input_size.is_some() {
        txn.copied_blobs.push((chat.input_blob(), next.input_blob()));
    }
    if chat.has_description.is_some() {
        txn.copied_blobs
            .push((chat.description_blob(), next.description_blob()));
    }

    let mut digest = String::new();
    for kind in [KeyKind::TaskKey, KeyKind::KeptTaskKey] {
        if let Some(used) = txn.get::<KeyRecord>(&kind.key(name))? {
            digest = used.digest;
            txn.delete::<KeyRecord>(&kind.key(name))?;
        }
    }
    let fresh_key = Some(KeyKind::TaskKey.key(name));
    txn.put_key_record(fresh_key, next_key.clone(), digest, limits::KEY_TTL)?;

    task::enqueue(txn, &next_key, next)?;
    Ok(txn.get(&next_key)?.map(|next| (next_key, next)))
}

/// Returns a new task with what another one's creator has given it, apart from its dependencies and its start time.
fn copy_task(task: TaskRecord, id: Id, seq: u64, created_at: u64) -> TaskRecord {
    let enroll = |member| Membership {
        seq,
        replaces: false,
        ..member
    };
    TaskRecord {
        id,
        seq,
        created_at,
        membership: task.membership.map(enroll),
        title: task.title,
        priority: task.priority,
        tags: task.tags,
        requires: task.requires,
        max_attempts: task.max_attempts,
        has_default_attempts: task.has_default_attempts,
        created_by: task.created_by,
        definition: task.definition,
        input_size: task.input_size,
        has_description: task.has_description,
        lease: task.lease,
        backoff: task.backoff,
        touches: task.touches,
        key: task.key,
        cleanup: task.cleanup,
        cleanup_attempts: task.cleanup_attempts,
        ..TaskRecord::default()
    }
}

pub(in crate::machine) fn delete_messages(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    for name in (1..=task.messages_sent.unwrap_or(0)).map(|number| letter_name(&task.id, number)) {
        if let Some(letter) = txn.get::<LetterRecord>(&name)? {
            txn.delete_named_blob(letter.blob_name());
            txn.delete::<LetterRecord>(&name)?;
        }
    }
    Ok(())
}

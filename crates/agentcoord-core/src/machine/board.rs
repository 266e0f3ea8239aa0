//! The rules for the board.
//!
//! A message goes to its thread's participants and to its addressees. An address's inbox is a range of the index, and
//! its read mark is a single number.

use crate::board::{InboxRead, OpenThread, PostMessage, Posted, ReadInbox, ThreadStatus, UpdateThread, address};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::succession;
pub(super) use crate::machine::succession::inherit;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::principal::Principal;
use crate::record::{InboxRecord, MessageRecord, ThreadRecord};
use crate::table::Range;

pub(super) fn open(txn: &mut Transaction<'_>, request: OpenThread) -> TransactionResult<Posted> {
    let author = txn.require_principal()?;
    let idempotency_key = request.key.map(|key| KeyKind::ThreadKey.key(key));
    if let Some(posted) = find_earlier_post(txn, idempotency_key.as_deref(), &request.digest)? {
        return Ok(posted);
    }

    let addressees = resolve_addressees(txn, request.to, &request.mentions)?;
    let key = txn.allocate_key::<ThreadRecord>(&request.id, |record| &record.id)?;
    let mut thread = ThreadRecord {
        id: request.id,
        seq: txn.next_seq(),
        title: request.title,
        status: ThreadStatus::Active,
        priority: request.priority,
        tags: request.tags,
        posted_by: author.clone(),
        posted_at: txn.wall,
        count: 0,
        link: request.link,
        resolved_at: None,
        audience: has_inbox(&author).then(|| vec![author.clone()]),
    };

    let away = match request.message {
        Some(message) => append_message(txn, &key, &mut thread, message, author, addressees)?,
        None => Vec::new(),
    };

    // Remember the message number, so that a retry gets the original reply even if the thread has grown.
    let message_key = MessageRecord::key(&key, thread.count);
    txn.put_key_record(idempotency_key, message_key, request.digest, limits::KEY_TTL)?;
    put_thread(txn, key, &thread, away)
}

pub(super) fn post(txn: &mut Transaction<'_>, request: PostMessage) -> TransactionResult<Posted> {
    let author = txn.require_principal()?;
    let idempotency_key = request.key.map(|key| KeyKind::MessageKey.key(key));
    if let Some(posted) = find_earlier_post(txn, idempotency_key.as_deref(), &request.digest)? {
        return Ok(posted);
    }

    let (key, mut thread) = txn.resolve::<ThreadRecord>(Noun::Thread, &request.thread, |record| &record.id)?;
    let addressees = resolve_addressees(txn, request.to, &request.mentions)?;
    let away = append_message(txn, &key, &mut thread, request.message, author, addressees)?;
    set_status(txn, &mut thread, request.status);

    let message_key = MessageRecord::key(&key, thread.count);
    txn.put_key_record(idempotency_key, message_key, request.digest, limits::KEY_TTL)?;
    put_thread(txn, key, &thread, away)
}

pub(super) fn update(txn: &mut Transaction<'_>, request: UpdateThread) -> TransactionResult<Posted> {
    txn.require_principal()?;
    let (key, mut thread) = txn.resolve::<ThreadRecord>(Noun::Thread, &request.thread, |record| &record.id)?;

    set_status(txn, &mut thread, request.status);
    thread.priority = request.priority.unwrap_or(thread.priority);
    thread.tags = request.tags.unwrap_or(thread.tags);
    put_thread(txn, key, &thread, Vec::new())
}

pub(super) fn read(txn: &mut Transaction<'_>, request: ReadInbox) -> TransactionResult<InboxRead> {
    let reader = txn.require_principal()?;
    if !has_inbox(&reader) {
        return Err(Policy::NoSession.into());
    }

    let last_read = txn.get::<InboxRecord>(&reader)?.map_or(0, |inbox| inbox.read);
    // A message that hasn't been posted yet can't have been delivered.
    let up_to = request.up_to.min(txn.state.seq);
    let read = up_to.max(last_read);
    if read > last_read {
        txn.put(&reader, &InboxRecord { read })?;
    }

    succession::mark_inherited(txn, &reader, up_to)?;
    Ok(InboxRead { up_to: read })
}

/// Returns whether a principal has an inbox. Agents and people do, but AgentCoord itself doesn't.
fn has_inbox(principal: &str) -> bool {
    principal != "system"
}

fn put_thread(
    txn: &mut Transaction<'_>,
    key: String,
    thread: &ThreadRecord,
    away: Vec<String>,
) -> TransactionResult<Posted> {
    txn.put(&key, thread)?;
    txn.wake(format!("thread/{key}"));
    Ok(Posted {
        thread: key,
        messages: thread.count,
        duplicate: false,
        away,
    })
}

fn set_status(txn: &Transaction<'_>, thread: &mut ThreadRecord, status: Option<ThreadStatus>) {
    let Some(status) = status else { return };
    thread.status = status;
    thread.resolved_at = (status == ThreadStatus::Resolved).then_some(txn.wall);
}

fn find_earlier_post(
    txn: &mut Transaction<'_>,
    idempotency_key: Option<&str>,
    digest: &str,
) -> TransactionResult<Option<Posted>> {
    let Some(existing) = txn.check_idempotency_key(idempotency_key, digest)? else {
        return Ok(None);
    };

    let (thread, number) = existing.key.split_once('/').unwrap_or((&existing.key, "0"));
    let messages = number.parse().unwrap_or(0);
    Ok(Some(Posted {
        thread: thread.to_owned(),
        messages,
        duplicate: true,
        away: Vec::new(),
    }))
}

/// Resolves a message's addressees: everyone in `to`, plus any mentions that match a known address.
fn resolve_addressees(
    txn: &mut Transaction<'_>,
    to: Vec<String>,
    mentions: &[String],
) -> TransactionResult<Vec<String>> {
    let mut addressees = Vec::new();
    for input in to {
        let address = resolve_address(txn, &input)?.ok_or(Refusal::NotFound {
            noun: Noun::Agent,
            id: input,
        })?;
        add_address(&mut addressees, address, usize::MAX);
    }

    // A word after an `@` isn't necessarily an address, so an unknown one isn't an error.
    for word in mentions {
        if let Some(address) = resolve_address(txn, word)? {
            add_address(&mut addressees, address, usize::MAX);
        }
    }
    Ok(addressees)
}

fn add_address(list: &mut Vec<String>, address: String, limit: usize) {
    if list.len() < limit && !list.contains(&address) {
        list.push(address);
    }
}

/// Resolves a name that a user typed to a known agent, a live session's role, or a person.
fn resolve_address(txn: &mut Transaction<'_>, input: &str) -> TransactionResult<Option<String>> {
    let (kind, name) = address::split(input);
    if kind == Some("human") {
        return Ok(Some(input.to_owned()));
    }

    if kind != Some("role") {
        let agent = Principal::Agent(name).to_string();
        let is_known = !txn.scan(&Range::under(&["name", name]), 1)?.is_empty();
        if is_known || !succession::list_candidates(txn, &agent)?.is_empty() {
            return Ok(Some(agent));
        }
    }

    let role = format!("role:{name}");
    let has_role = kind != Some("agent") && is_reachable(txn, &role)?;
    Ok(has_role.then_some(role))
}

/// Returns whether an address reaches a live session. People always count as reachable.
fn is_reachable(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<bool> {
    Ok(Principal::parse_person(address).is_some() || !txn.scan(&Range::under(&["here", address]), 1)?.is_empty())
}

/// Finds the address of the thread's latest author, if that agent was pruned and a newer conversation has its name.
///
/// Every other participant has mail from this thread, which keeps its name from being generated again.
fn find_replaced_author(
    txn: &mut Transaction<'_>,
    key: &str,
    thread: &ThreadRecord,
) -> TransactionResult<Option<String>> {
    let (address, posted_at) = match txn.get::<MessageRecord>(&MessageRecord::key(key, thread.count))? {
        Some(latest) => (latest.author, latest.posted_at),
        None => (thread.posted_by.clone(), thread.posted_at),
    };

    let holder = succession::find_agent(txn, &address)?;
    let is_replaced = holder.is_some_and(|holder| !holder.key.is_empty() && holder.created_at > posted_at);
    Ok(is_replaced.then_some(address))
}

/// Wakes whoever can read the message that's about to be sent to an address. Returns whether anyone can.
fn notify_readers(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<bool> {
    txn.wake(format!("inbox/{address}"));
    if is_reachable(txn, address)? {
        return Ok(true);
    }

    let has_candidates = succession::wake_candidates(txn, address)?;
    // The inbox may have been pruned along with its agent.
    if has_candidates && txn.get::<InboxRecord>(address)?.is_none() {
        let read = txn.state.seq;
        txn.put(address, &InboxRecord { read })?;
    }
    Ok(has_candidates)
}

/// Appends a message to a thread, which the caller then stores. Returns the addressees that are away.
fn append_message(
    txn: &mut Transaction<'_>,
    key: &str,
    thread: &mut ThreadRecord,
    id: Id,
    author: String,
    addressees: Vec<String>,
) -> TransactionResult<Vec<String>> {
    let mut audience = thread.audience.take().unwrap_or_default();
    if let Some(departed) = find_replaced_author(txn, key, thread)? {
        audience.retain(|address| *address != departed);
    }

    let mut to = Vec::new();
    for address in &audience {
        // A successor speaks for that participant, which mustn't find its own reply in its inbox when it returns.
        if !succession::is_successor(txn, &author, address)? {
            to.push(address.clone());
        }
    }
    // Only the number of participants is limited. The message itself goes to everyone it names.
    for address in addressees {
        add_address(&mut to, address, usize::MAX);
    }
    // The message may still reach the author through a role, but the author's inbox filters it out.
    to.retain(|address| *address != author);

    let mut away = Vec::new();
    for address in &to {
        add_address(&mut audience, address.clone(), limits::AUDIENCE);
        if !notify_readers(txn, address)? {
            away.push(address.clone());
        }
    }
    if has_inbox(&author) {
        add_address(&mut audience, author.clone(), limits::AUDIENCE);
    }

    thread.audience = (!audience.is_empty()).then_some(audience);
    thread.count += 1;

    let message = MessageRecord {
        id,
        author,
        posted_at: txn.wall,
        seq: Some(txn.next_seq()),
        to: (!to.is_empty()).then_some(to),
    };
    txn.put(&MessageRecord::key(key, thread.count), &message)?;
    Ok(away)
}

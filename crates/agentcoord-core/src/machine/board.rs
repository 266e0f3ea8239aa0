//! The rules for the board.
//!
//! A message goes to its thread's participants and to its addressees. An address's inbox is a range of the index, and
//! its read mark is a single number.

use crate::board::{InboxRead, OpenThread, PostMessage, Posted, ReadInbox, ThreadStatus, UpdateThread, address};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Id;
use crate::limits;
use crate::machine::step::{Ruled, Step};
use crate::record::{AgentRecord, InboxRecord, MessageRecord, ThreadRecord};
use crate::table::Range;

pub(super) fn open(step: &mut Step<'_>, body: OpenThread) -> Ruled<Posted> {
    let author = step.principal()?;
    let idempotency = body.key.map(|key| format!("thread/{key}"));
    if let Some(posted) = posted_before(step, idempotency.as_deref(), &body.digest)? {
        return Ok(posted);
    }
    let named = addressed(step, body.to, &body.mentions)?;
    let key = step.free_key::<ThreadRecord>(&body.id, |t| &t.id)?;
    let mut thread = ThreadRecord {
        id: body.id,
        seq: step.next_seq(),
        title: body.title,
        status: ThreadStatus::Active,
        priority: body.priority,
        tags: body.tags,
        posted_by: author.clone(),
        posted_at: step.wall,
        count: 0,
        link: body.link,
        resolved_at: None,
        audience: takes_part(&author).then(|| vec![author.clone()]),
    };
    let away = match body.message {
        Some(message) => append(step, &key, &mut thread, message, author, named)?,
        None => Vec::new(),
    };
    // Remember the message number, so that a retry gets the original reply even if the thread has grown.
    step.remember_key(
        idempotency,
        MessageRecord::key(&key, thread.count),
        body.digest,
        limits::KEY_TTL,
    )?;
    put(step, key, &thread, away)
}

pub(super) fn post(step: &mut Step<'_>, body: PostMessage) -> Ruled<Posted> {
    let author = step.principal()?;
    let idempotency = body.key.map(|key| format!("message/{key}"));
    if let Some(posted) = posted_before(step, idempotency.as_deref(), &body.digest)? {
        return Ok(posted);
    }
    let (key, mut thread) = step.resolve::<ThreadRecord>(Noun::Thread, &body.thread, |t| &t.id)?;
    let named = addressed(step, body.to, &body.mentions)?;
    let away = append(step, &key, &mut thread, body.message, author, named)?;
    move_to(step, &mut thread, body.status);
    step.remember_key(
        idempotency,
        MessageRecord::key(&key, thread.count),
        body.digest,
        limits::KEY_TTL,
    )?;
    put(step, key, &thread, away)
}

pub(super) fn update(step: &mut Step<'_>, body: UpdateThread) -> Ruled<Posted> {
    step.principal()?;
    let (key, mut thread) = step.resolve::<ThreadRecord>(Noun::Thread, &body.thread, |t| &t.id)?;
    move_to(step, &mut thread, body.status);
    thread.priority = body.priority.unwrap_or(thread.priority);
    thread.tags = body.tags.unwrap_or(thread.tags);
    put(step, key, &thread, Vec::new())
}

pub(super) fn read(step: &mut Step<'_>, body: ReadInbox) -> Ruled<InboxRead> {
    let reader = step.principal()?;
    if !takes_part(&reader) {
        return Err(Policy::NoSession.into());
    }
    let before = step.get::<InboxRecord>(&reader)?.map_or(0, |inbox| inbox.read);
    // A message that hasn't been posted yet can't have been delivered.
    let read = body.up_to.min(step.state.seq).max(before);
    if read > before {
        step.put(&reader, &InboxRecord { read })?;
    }
    Ok(InboxRead { up_to: read })
}

/// Returns whether a principal has an inbox. Agents and people do, but AgentCoord itself doesn't.
fn takes_part(principal: &str) -> bool {
    principal != "system"
}

fn put(step: &mut Step<'_>, key: String, thread: &ThreadRecord, away: Vec<String>) -> Ruled<Posted> {
    step.put(&key, thread)?;
    step.wake(format!("thread/{key}"));
    Ok(Posted {
        thread: key,
        messages: thread.count,
        duplicate: false,
        away,
    })
}

fn move_to(step: &Step<'_>, thread: &mut ThreadRecord, status: Option<ThreadStatus>) {
    let Some(status) = status else { return };
    thread.status = status;
    thread.resolved_at = (status == ThreadStatus::Resolved).then_some(step.wall);
}

fn posted_before(step: &mut Step<'_>, idempotency: Option<&str>, digest: &str) -> Ruled<Option<Posted>> {
    let Some(known) = step.known_under(idempotency, digest)? else {
        return Ok(None);
    };
    let (thread, number) = known.key.split_once('/').unwrap_or((&known.key, "0"));
    let messages = number.parse().unwrap_or(0);
    Ok(Some(Posted {
        thread: thread.to_owned(),
        messages,
        duplicate: true,
        away: Vec::new(),
    }))
}

/// Resolves a message's addressees: everyone in `to`, plus any mentions that match a known address.
fn addressed(step: &mut Step<'_>, to: Vec<String>, mentions: &[String]) -> Ruled<Vec<String>> {
    let mut named = Vec::new();
    for typed in to {
        match find(step, &typed)? {
            Some(address) => add(&mut named, address, usize::MAX),
            None => {
                return Err(Refusal::NotFound {
                    noun: Noun::Agent,
                    id: typed,
                }
                .into());
            }
        }
    }
    // A word after an `@` isn't necessarily an address, so an unknown one isn't an error.
    for word in mentions {
        if let Some(address) = find(step, word)? {
            add(&mut named, address, usize::MAX);
        }
    }
    Ok(named)
}

fn add(list: &mut Vec<String>, address: String, most: usize) {
    if list.len() < most && !list.contains(&address) {
        list.push(address);
    }
}

/// Resolves a name that a user typed to a known agent, a live session's role, or a person.
fn find(step: &mut Step<'_>, typed: &str) -> Ruled<Option<String>> {
    let (kind, name) = address::split(typed);
    if kind == Some("human") {
        return Ok(Some(typed.to_owned()));
    }
    if kind != Some("role") && !step.scan(&Range::under(&["name", name]), 1)?.is_empty() {
        return Ok(Some(format!("agent:{name}")));
    }
    let role = format!("role:{name}");
    let has_it = kind != Some("agent") && is_here(step, &role)?;
    Ok(has_it.then_some(role))
}

/// Returns whether an address reaches a live session. People always count as reachable.
fn is_here(step: &mut Step<'_>, address: &str) -> Ruled<bool> {
    Ok(address.starts_with("human:") || !step.scan(&Range::under(&["here", address]), 1)?.is_empty())
}

/// Finds the address of the thread's latest author, if that agent was pruned and a newer conversation has its name.
///
/// Every other participant has mail from this thread, which keeps its name from being generated again.
fn find_replaced_author(step: &mut Step<'_>, key: &str, thread: &ThreadRecord) -> Ruled<Option<String>> {
    let (address, posted_at) = match step.get::<MessageRecord>(&MessageRecord::key(key, thread.count))? {
        Some(latest) => (latest.author, latest.posted_at),
        None => (thread.posted_by.clone(), thread.posted_at),
    };
    let Some(name) = address.strip_prefix("agent:") else {
        return Ok(None);
    };
    let Some(entry) = step.scan(&Range::under(&["name", name]), 1)?.pop() else {
        return Ok(None);
    };

    let holder = step.get::<AgentRecord>(entry.key())?;
    let is_replaced = holder.is_some_and(|holder| !holder.key.is_empty() && holder.created_at > posted_at);
    Ok(is_replaced.then_some(address))
}

/// Appends a message to a thread, which the caller then stores. Returns the addressees that are away.
fn append(
    step: &mut Step<'_>,
    key: &str,
    thread: &mut ThreadRecord,
    id: Id,
    author: String,
    named: Vec<String>,
) -> Ruled<Vec<String>> {
    let mut audience = thread.audience.take().unwrap_or_default();
    if let Some(departed) = find_replaced_author(step, key, thread)? {
        audience.retain(|address| *address != departed);
    }

    let mut to = audience.clone();
    // Only the number of participants is limited. The message itself goes to everyone it names.
    named.into_iter().for_each(|address| add(&mut to, address, usize::MAX));
    // The message may still reach the author through a role, but the author's inbox filters it out.
    to.retain(|address| *address != author);
    let mut away = Vec::new();
    for address in &to {
        add(&mut audience, address.clone(), limits::AUDIENCE);
        step.wake(format!("inbox/{address}"));
        if !is_here(step, address)? {
            away.push(address.clone());
        }
    }
    if takes_part(&author) {
        add(&mut audience, author.clone(), limits::AUDIENCE);
    }
    thread.audience = (!audience.is_empty()).then_some(audience);
    thread.count += 1;
    let seq = Some(step.next_seq());
    let message = MessageRecord {
        id,
        author,
        posted_at: step.wall,
        seq,
        to: (!to.is_empty()).then_some(to),
    };
    step.put(&MessageRecord::key(key, thread.count), &message)?;
    Ok(away)
}

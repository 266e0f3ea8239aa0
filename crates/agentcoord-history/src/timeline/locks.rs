//! Follows locks and the waits for them, and ends a refusal once the agent is no longer blocked.

use std::collections::BTreeMap;

use agentcoord::core::lock::LockPath;
use agentcoord::core::op::Actor;
use agentcoord::core::record::{Event, LockRecord, LockTicketRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::Refusal;

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::internal_locks::{is_internal_lock, is_merge_queue_lock};
use crate::records::{deleted_keys, written_records};

/// The locks that are being held, by number.
pub(super) type HeldLocks = BTreeMap<String, LockRecord>;

pub(super) fn apply(spans: &mut Spans, held: &mut HeldLocks, event: &Event, at: WallMs) {
    for lock in written_records::<LockRecord>(event).filter(|lock| lock.offer.is_none()) {
        follow_lock(spans, &lock, event, at);
        held.insert(lock.key, lock.record);
    }
    for number in deleted_keys::<LockRecord>(event) {
        held.remove(number);
        spans.close(&Cause::Lock(number.to_owned()), at);
        spans.close_where(at, |span| refusal_by_lock(span, number).is_some());
    }

    for ticket in written_records::<LockTicketRecord>(event) {
        // From here on, the wait in the queue accounts for the agent's time.
        if ticket.since == event.at {
            spans.close(&Cause::Refusal(agent_lane(&ticket.name)), at);
        }
        open_wait(spans, held, &ticket.key, &ticket);
    }
    for ticket in deleted_keys::<LockTicketRecord>(event) {
        spans.close(&Cause::LockTicket(ticket.to_owned()), at);
    }
}

/// Opens a span for a lock, if its agent asked for it.
pub(super) fn open_hold(spans: &mut Spans, lock: &LockRecord) {
    // Hooks take a lock for every edit, and the agent's activity already covers that time.
    if lock.checkout.is_some() || lock.offer.is_some() || is_internal(lock) {
        return;
    }

    let hold = OpenSpan {
        who: agent_lane(&lock.name),
        start: lock.since,
        kind: SpanKind::Lock(to_strings(&lock.paths)),
        session: None,
    };
    spans.open(Cause::Lock(lock.number.to_string()), hold);
}

/// Opens a span for a request in a lock's queue.
pub(super) fn open_wait(spans: &mut Spans, held: &HeldLocks, key: &str, ticket: &LockTicketRecord) {
    // It's the landing that waits in the merge queue, and the agent may well be doing something else.
    if ticket.paths.iter().any(|path| is_merge_queue_lock(path.as_str())) {
        return;
    }

    let is_wanted = |path: &LockPath| ticket.paths.iter().any(|wanted| wanted.overlaps(path));
    let is_in_the_way = |lock: &&LockRecord| lock.owner != ticket.owner && lock.paths.iter().any(is_wanted);
    let holder = held.values().find(is_in_the_way).map(|lock| lock.name.clone());

    let wait = OpenSpan {
        who: agent_lane(&ticket.name),
        start: ticket.since,
        kind: SpanKind::Wait(Wait::Lock(to_strings(&ticket.paths), holder)),
        session: Some(ticket.session.to_string()),
    };
    spans.open(Cause::LockTicket(key.to_owned()), wait);
}

fn follow_lock(spans: &mut Spans, lock: &Keyed<LockRecord>, event: &Event, at: WallMs) {
    if is_internal(lock) {
        return;
    }

    let is_by_holder = matches!(&event.actor, Actor::Session(session) if *session == lock.session);
    if is_by_holder && matches!(event.verb.as_str(), "lock/acquire" | "lock/confirm") {
        // The agent got the file after all, or has moved on to another one.
        spans.note_progress(&agent_lane(&lock.name), at);
    } else {
        // The lock may have lost some of its paths.
        spans.close_where(at, |span| {
            refusal_by_lock(span, &lock.key).is_some_and(|refusal| !still_covers(lock, refusal))
        });
    }
    open_hold(spans, lock);
}

fn is_internal(lock: &LockRecord) -> bool {
    lock.paths.iter().all(|path| is_internal_lock(path.as_str()))
}

/// Returns the span's refusal if the lock with this number caused it.
fn refusal_by_lock<'a>(span: &'a OpenSpan, number: &str) -> Option<&'a Refusal> {
    match &span.kind {
        SpanKind::Blocked { refusal, .. } if refusal.lock.is_some_and(|lock| lock.to_string() == number) => {
            Some(refusal)
        }
        _ => None,
    }
}

fn still_covers(lock: &LockRecord, refusal: &Refusal) -> bool {
    let mut wanted = refusal.paths.iter().filter_map(|path| LockPath::parse(path).ok());
    wanted.any(|wanted| lock.paths.iter().any(|held| held.overlaps(&wanted)))
}

fn to_strings(paths: &[LockPath]) -> Vec<String> {
    paths.iter().map(ToString::to_string).collect()
}

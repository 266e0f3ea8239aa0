//! Follows locks and the waits for them, and ends a refusal once the agent is no longer blocked.

use agentcoord::core::lock::LockPath;
use agentcoord::core::record::{Event, LockRecord, LockTicketRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::time::WallMs;
use agentcoord::outcome::Refusal;

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::internal_locks::{is_internal_lock, is_merge_queue_lock};
use crate::records::{deleted_keys, written_records};

pub(super) fn apply(spans: &mut Spans, event: &Event, at: WallMs) {
    for lock in written_records::<LockRecord>(event).filter(|lock| lock.offer.is_none()) {
        follow_lock(spans, &lock, event, at);
    }
    for number in deleted_keys::<LockRecord>(event) {
        spans.close(&Cause::Lock(number.to_owned()), at);
        spans.close_where(at, |span| refusal_by_lock(span, number).is_some());
    }

    for ticket in written_records::<LockTicketRecord>(event) {
        let paths = to_strings(&ticket.paths);
        // It's the landing that waits in the merge queue, and the agent may well be doing something else.
        if paths.iter().any(|path| is_merge_queue_lock(path)) {
            continue;
        }

        let who = agent_lane(&ticket.name);
        spans.close(&Cause::Refusal(who.clone()), at);
        let wait = OpenSpan {
            who,
            start: ticket.since,
            kind: SpanKind::Wait(Wait::Lock(paths)),
            session: None,
        };
        spans.open(Cause::LockTicket(ticket.key), wait);
    }
    for ticket in deleted_keys::<LockTicketRecord>(event) {
        spans.close(&Cause::LockTicket(ticket.to_owned()), at);
    }
}

fn follow_lock(spans: &mut Spans, lock: &Keyed<LockRecord>, event: &Event, at: WallMs) {
    let paths = to_strings(&lock.paths);
    if paths.iter().all(|path| is_internal_lock(path)) {
        return;
    }

    let who = agent_lane(&lock.name);
    if lock.since == event.at {
        // The agent got the file after all, or has moved on to another one.
        spans.close(&Cause::Refusal(who.clone()), at);
    } else if event.verb == "lock/release" {
        spans.close_where(at, |span| {
            refusal_by_lock(span, &lock.key).is_some_and(|refusal| !still_covers(lock, refusal))
        });
    }

    // Hooks take a lock for every edit, and the agent's activity already covers that time.
    if lock.checkout.is_none() {
        let hold = OpenSpan {
            who,
            start: lock.since,
            kind: SpanKind::Lock(paths),
            session: None,
        };
        spans.open(Cause::Lock(lock.key.clone()), hold);
    }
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

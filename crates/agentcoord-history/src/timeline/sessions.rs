//! Follows what coding agents report through their hooks, and notices when an agent goes silent.
//!
//! No event marks the moment when an agent is killed or its turn is interrupted. Its session lingers, along with its
//! claims and its last status, so the time since it was last heard from is marked as idle.

use std::collections::BTreeMap;

use agentcoord::core::agent::SessionKind;
use agentcoord::core::op::Actor;
use agentcoord::core::record::{Event, SessionRecord};
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::activity::Activity;

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::records::written_records;

/// How long a coding agent can go without an edit or a command before its turn counts as interrupted.
const MAX_TURN_SILENCE: u64 = 900_000; // ms

#[derive(Debug, Default)]
pub(super) struct Sessions {
    by_id: BTreeMap<String, Session>,
}

#[derive(Debug)]
struct Session {
    last_heard: WallMs,
    /// Its latest record. Most events don't write it, so it may not have been seen yet.
    record: Option<SessionRecord>,
}

/// How a session came to an end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    /// The agent ended it itself.
    Left,
    /// Someone else did, for example because it had expired.
    Removed,
}

impl Sessions {
    /// Applies an event. `earliest` is the time since which every event has been seen.
    pub(super) fn apply(&mut self, spans: &mut Spans, event: &Event, at: WallMs, earliest: WallMs) {
        let actor = match &event.actor {
            Actor::Session(id) => Some(id.as_str()),
            Actor::Human(_) | Actor::System => None,
        };
        if let Some(id) = actor {
            self.hear_with_ancestors(spans, id, at);
        }

        for written in written_records::<SessionRecord>(event) {
            let id = written.key.as_str();
            if written.ended_at.is_some() {
                // Releasing what an ended session held can take several transactions, each of which writes it again.
                if written.ended_at == Some(event.at) {
                    let ending = if actor == Some(id) {
                        Ending::Left
                    } else {
                        Ending::Removed
                    };
                    self.end(spans, id, written.record, at, earliest, ending);
                }
                continue;
            }

            if is_sign_of_life(&written.record, event) {
                self.hear(spans, id, at);
            }
            self.update(spans, id, written.record, earliest);
        }
    }

    pub(super) fn has_record(&self, id: &str) -> bool {
        self.by_id.get(id).is_some_and(|session| session.record.is_some())
    }

    /// Takes note of a live session's record, and of the activity in its status.
    pub(super) fn update(&mut self, spans: &mut Spans, id: &str, record: SessionRecord, earliest: WallMs) {
        let session = self.entry(id, earliest);

        // Only the agent can change its status, so that happened when it was last heard from.
        follow_activity(spans, id, &record, session.last_heard);
        session.record = Some(record);
    }

    /// Accounts for the sessions that have gone silent, but that no transaction has ended yet.
    pub(super) fn mark_silent(&self, spans: &mut Spans, now: WallMs) {
        for (id, session) in &self.by_id {
            let Some(record) = session.live_record() else { continue };
            let expiry = expiry(record, session.last_heard);

            if now > expiry || session.was_interrupted(now) {
                mark_idle(spans, id, record, session.last_heard, now);
            }
            if now > expiry {
                close_spans(spans, id, expiry);
            }
        }
    }

    /// Notes that a session and its ancestors were heard from, since a subagent's work is also its parent's.
    fn hear_with_ancestors(&mut self, spans: &mut Spans, id: &str, at: WallMs) {
        self.hear(spans, id, at);

        let record = self.by_id.get(id).and_then(Session::live_record);
        let Some(parent_path) = record.and_then(|record| record.parent.clone()) else {
            return;
        };

        // Besides the IDs of the ancestors' sessions, the path has parts for claims and lanes.
        for part in parent_path.split('/') {
            if self.by_id.contains_key(part) {
                self.hear(spans, part, at);
            }
        }
    }

    /// Notes that a session was heard from. If its turn had been interrupted, the silence is marked as idle, and its
    /// activity resumes.
    fn hear(&mut self, spans: &mut Spans, id: &str, at: WallMs) {
        let session = self.entry(id, at);

        if session.was_interrupted(at)
            && let Some(record) = session.live_record()
        {
            mark_idle(spans, id, record, session.last_heard, at);
            follow_activity(spans, id, record, at);
        }
        session.last_heard = at;
    }

    /// Closes the spans of a session that has ended, unless that has already been done.
    fn end(
        &mut self,
        spans: &mut Spans,
        id: &str,
        record: SessionRecord,
        at: WallMs,
        earliest: WallMs,
        ending: Ending,
    ) {
        let session = self.entry(id, earliest);
        if session.record.as_ref().is_some_and(|known| known.ended_at.is_some()) {
            return;
        }

        if ending == Ending::Removed {
            mark_idle(spans, id, &record, session.last_heard, at);
        }
        close_spans(spans, id, at.min(expiry(&record, session.last_heard)));
        session.record = Some(record);
    }

    /// Returns a session, first adding it with `last_heard` if it's unknown.
    fn entry(&mut self, id: &str, last_heard: WallMs) -> &mut Session {
        let unknown = Session {
            last_heard,
            record: None,
        };
        self.by_id.entry(id.to_owned()).or_insert(unknown)
    }
}

impl Session {
    fn live_record(&self) -> Option<&SessionRecord> {
        self.record.as_ref().filter(|record| record.ended_at.is_none())
    }

    /// Whether it has been silent for too long in the middle of a turn, with no running command to explain that.
    fn was_interrupted(&self, now: WallMs) -> bool {
        self.live_record().and_then(activity) == Some(Activity::Working)
            && now.saturating_sub(self.last_heard) > MAX_TURN_SILENCE
    }
}

/// Whether the event that wrote a live session's record shows that its agent is still there.
fn is_sign_of_life(record: &SessionRecord, event: &Event) -> bool {
    if record.started_at == event.at {
        return true;
    }

    // A process's heartbeats aren't events, but the periodic check for them is. If the check finds none, it records a
    // doubt.
    let was_found_silent = record.doubt.as_ref().is_some_and(|doubt| doubt.wall == event.at);
    record.kind == SessionKind::Process && !was_found_silent
}

/// Returns the time by which a session must have expired, unless it's heard from again.
fn expiry(record: &SessionRecord, last_heard: WallMs) -> WallMs {
    match record.kind {
        SessionKind::Shell => last_heard + record.ttl,
        // Its last heartbeat can be well after the last check for one.
        SessionKind::Process => last_heard + 2 * record.ttl,
    }
}

fn close_spans(spans: &mut Spans, id: &str, end: WallMs) {
    spans.close_where(end, |span| span.session.as_deref() == Some(id));
}

/// Marks the time from `start` to `end` as idle, and ends the session's turn where that time begins.
fn mark_idle(spans: &mut Spans, id: &str, record: &SessionRecord, start: WallMs, end: WallMs) {
    // A command that dies doesn't take its agent with it.
    if record.kind == SessionKind::Process && record.parent.is_some() {
        return;
    }

    let cause = Cause::Activity(id.to_owned());
    // A prompt stays open, because waiting at one is silent too.
    if let Some(span) = spans.get_mut(&cause)
        && matches!(span.kind, SpanKind::Active | SpanKind::Idle)
    {
        spans.close(&cause, start);
    }
    spans.add(&agent_lane(&record.name), start, end, SpanKind::Idle);
}

/// Returns the activity that a coding agent's hooks have put in its status. A status that the agent wrote itself says
/// nothing about that.
fn activity(record: &SessionRecord) -> Option<Activity<'_>> {
    if record.kind != SessionKind::Shell {
        return None;
    }
    Activity::from_status(record.status.as_deref()?)
}

/// Starts a new span if the session's activity has changed.
fn follow_activity(spans: &mut Spans, id: &str, record: &SessionRecord, at: WallMs) {
    let kind = match activity(record) {
        Some(Activity::Working | Activity::Running(_) | Activity::WaitingForSlot(_)) => SpanKind::Active,
        Some(Activity::Idle) => SpanKind::Idle,
        Some(Activity::Asking(subject)) => SpanKind::Wait(Wait::Prompt(subject.to_owned())),
        None => return,
    };

    let cause = Cause::Activity(id.to_owned());
    if spans.get_mut(&cause).is_some_and(|span| span.kind == kind) {
        return;
    }

    spans.close(&cause, at);
    let span = OpenSpan {
        who: agent_lane(&record.name),
        start: at,
        kind,
        session: Some(id.to_owned()),
    };
    spans.open(cause, span);
}

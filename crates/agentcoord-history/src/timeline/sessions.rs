//! Follows what coding agents report through their hooks, waits for approvals, and sessions that end.

use agentcoord::activity::Activity;
use agentcoord::core::agent::SessionKind;
use agentcoord::core::record::{ApprovalRecord, Event, SessionRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::time::WallMs;

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::records::written_records;

pub(super) fn apply(spans: &mut Spans, event: &Event, at: WallMs) {
    for session in written_records::<SessionRecord>(event) {
        if session.ended_at.is_some() {
            spans.close_where(at, |span| span.session.as_ref() == Some(&session.key));
        } else if session.kind == SessionKind::Shell {
            follow_activity(spans, &session, at);
        }
    }

    for approval in written_records::<ApprovalRecord>(event) {
        let cause = Cause::Approval(approval.key.clone());
        let wait = SpanKind::Wait(Wait::Approval(approval.description.clone()));

        if approval.decided_at.is_none() {
            let span = OpenSpan {
                who: approval.requested_by.clone(),
                start: approval.requested_at,
                kind: wait,
                session: approval.session.as_ref().map(ToString::to_string),
            };
            spans.open(cause, span);
        } else {
            spans.close(&cause, at);
        }
    }
}

fn follow_activity(spans: &mut Spans, session: &Keyed<SessionRecord>, at: WallMs) {
    // Any other status is one that the agent set itself, which doesn't change what it's doing.
    let Some(activity) = session.status.as_deref().and_then(Activity::from_status) else {
        return;
    };
    let kind = match activity {
        Activity::Working | Activity::Running(_) | Activity::WaitingForSlot(_) => SpanKind::Active,
        Activity::Idle => SpanKind::Idle,
        Activity::Asking(subject) => SpanKind::Wait(Wait::Prompt(subject.to_owned())),
    };

    let cause = Cause::Activity(session.key.clone());
    if spans.get_mut(&cause).is_some_and(|span| span.kind == kind) {
        return;
    }

    spans.close(&cause, at);
    let span = OpenSpan {
        who: agent_lane(&session.name),
        start: at,
        kind,
        session: Some(session.key.clone()),
    };
    spans.open(cause, span);
}

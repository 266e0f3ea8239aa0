//! Turns recorded outcomes into spans: refusals, landings, checks, builds and waits.

use agentcoord::core::op::Actor;
use agentcoord::core::record::Event;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::{Outcome, Record, Refusal};

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans};

pub(super) fn apply(spans: &mut Spans, event: &Event, at: WallMs) {
    let Some(Record { who, outcome }) = Record::from_event(event) else {
        return;
    };
    let session = match &event.actor {
        Actor::Session(id) => Some(id.to_string()),
        Actor::Human(_) | Actor::System => None,
    };

    let (kind, millis) = match outcome {
        Outcome::Refused(refusal) => return add_refusal(spans, who, session, refusal, at),
        Outcome::LandingStarted(landing) => {
            let cause = Cause::Landing(landing.branch.clone());
            // An earlier landing of the branch can only still be open if it was killed.
            spans.close(&cause, at);

            let kind = SpanKind::Landing { landing, result: None };
            let span = OpenSpan {
                who,
                start: at,
                kind,
                session,
            };
            return spans.open(cause, span);
        }
        Outcome::LandingFinished {
            landing,
            result,
            millis,
            ..
        } => {
            spans.take(&Cause::Landing(landing.branch.clone()));
            let result = Some(result);
            (SpanKind::Landing { landing, result }, millis)
        }
        Outcome::Worked(turn) if turn.is_fix => (SpanKind::Fix(turn.task), turn.millis),
        // The claim on the task already covers this time.
        Outcome::Worked(_) => return,
        Outcome::Checked { failure, millis } => (SpanKind::Check { failure }, millis),
        Outcome::Built { command, millis } => (SpanKind::Build(command), millis),
        Outcome::WaitedForSlot { command, millis } => (SpanKind::Wait(Wait::BuildSlot(command)), millis),
        Outcome::WaitedForLanding { branch, millis } => (SpanKind::Wait(Wait::Landing(branch)), millis),
    };
    spans.add(&who, at.saturating_sub(millis), at, kind);
}

fn add_refusal(spans: &mut Spans, who: String, session: Option<String>, refusal: Refusal, at: WallMs) {
    let cause = Cause::Refusal(who.clone());

    if let Some(SpanKind::Blocked {
        refusal: latest,
        attempts,
    }) = spans.get_mut(&cause).map(|span| &mut span.kind)
        && *latest == refusal
    {
        *attempts += 1;
        return;
    }
    spans.close(&cause, at);

    // Without a lock, no event will say when the obstacle is gone, so the refusal is only a point in time.
    let is_by_lock = refusal.lock.is_some();
    let kind = SpanKind::Blocked { refusal, attempts: 1 };
    if is_by_lock {
        let span = OpenSpan {
            who,
            start: at,
            kind,
            session,
        };
        spans.open(cause, span);
    } else {
        spans.add(&who, at, at, kind);
    }
}

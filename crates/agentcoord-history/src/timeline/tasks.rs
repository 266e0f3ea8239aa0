//! Follows claims, and waits for a task.
//!
//! It looks at the records that an event wrote rather than at its verb, because any step can end a claim: a worker's
//! batch does, and so does a step that finds an expired lease along the way.

use agentcoord::core::record::{Event, FailedAttemptRecord, TaskRecord, TaskTicketRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::TaskStatus;
use agentcoord::core::time::WallMs;

use super::model::{SpanKind, TaskOutcome, TaskResult, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::records::{deleted_keys, written_records};

/// Applies an event, and returns the tasks and attempts that it ended. A claim that ends without having been seen to
/// start is drawn from `earliest`.
pub(super) fn apply(spans: &mut Spans, event: &Event, at: WallMs, earliest: WallMs) -> Vec<TaskOutcome> {
    let failures: Vec<_> = written_records::<FailedAttemptRecord>(event).collect();
    let mut outcomes = Vec::new();

    for task in written_records::<TaskRecord>(event) {
        let outcome = find_outcome(&task, &failures, event, at);
        follow_claim(spans, &task, outcome.as_ref(), at, earliest);
        outcomes.extend(outcome);
    }

    for ticket in written_records::<TaskTicketRecord>(event) {
        let wait = OpenSpan {
            who: agent_lane(&ticket.name),
            start: ticket.since,
            kind: SpanKind::Wait(Wait::Task),
            session: None,
        };
        spans.open(Cause::TaskTicket(ticket.key), wait);
    }
    for ticket in deleted_keys::<TaskTicketRecord>(event) {
        spans.close(&Cause::TaskTicket(ticket.to_owned()), at);
    }
    outcomes
}

/// Opens a span for a task's claim, unless the task isn't claimed or the claim hasn't been confirmed.
pub(super) fn open_claim(spans: &mut Spans, task: &Keyed<TaskRecord>) {
    if let (Some(name), Some(start), None) = (&task.name, task.claimed_at, task.offer) {
        let claim = OpenSpan {
            who: agent_lane(name),
            start,
            kind: task_span(task, None),
            session: None,
        };
        spans.open(Cause::Claim(task.key.clone()), claim);
    }
}

fn follow_claim(
    spans: &mut Spans,
    task: &Keyed<TaskRecord>,
    outcome: Option<&TaskOutcome>,
    at: WallMs,
    earliest: WallMs,
) {
    let cause = Cause::Claim(task.key.clone());
    let holder = task.claimed_at.and(task.name.as_deref()).map(agent_lane);

    let earlier_claim = match spans.take(&cause) {
        Some(mut claim) if outcome.is_none() && holder.as_ref() == Some(&claim.who) => {
            // The title may have been edited.
            claim.kind = task_span(task, None);
            spans.open(cause, claim);
            return;
        }
        Some(claim) => Some((claim.who, claim.start)),
        None => outcome.and_then(|outcome| Some((outcome.who.clone()?, earliest.max(task.created_at)))),
    };

    if let Some((who, start)) = earlier_claim {
        let result = outcome.map(|outcome| outcome.result.clone());
        spans.add(&who, start, at, task_span(task, result));
        spans.close(&Cause::Refusal(who), at);
    }

    // One step can end a claim and hand the task to the next agent.
    if let Some(holder) = holder {
        spans.close(&Cause::Refusal(holder), at);
        open_claim(spans, task);
    }
}

fn find_outcome(
    task: &Keyed<TaskRecord>,
    failures: &[Keyed<FailedAttemptRecord>],
    event: &Event,
    at: WallMs,
) -> Option<TaskOutcome> {
    let failure_key = FailedAttemptRecord::key(&task.key, task.failed_attempts.unwrap_or_default());
    let failure = failures.iter().find(|failure| failure.key == failure_key);
    // A finished task is written again when it's edited, or when its dependents are updated.
    let has_just_finished = task.completed_at == Some(event.at);

    let (name, result) = match (failure, task.status) {
        (Some(failure), status) => {
            let result = TaskResult::Failed {
                reason: failure.reason.clone(),
                will_retry: !status.is_final(),
            };
            (&failure.name, result)
        }
        (None, TaskStatus::Completed) if has_just_finished => (&task.name, TaskResult::Completed),
        (None, TaskStatus::Cancelled) if has_just_finished => {
            let reason = task.error.clone().unwrap_or_default();
            (&task.name, TaskResult::Cancelled { reason })
        }
        _ => return None,
    };

    Some(TaskOutcome {
        at,
        id: task.key.clone(),
        title: task.title.clone(),
        who: name.as_deref().map(agent_lane),
        result,
    })
}

fn task_span(task: &Keyed<TaskRecord>, result: Option<TaskResult>) -> SpanKind {
    SpanKind::Task {
        id: task.key.clone(),
        title: task.title.clone(),
        result,
    }
}

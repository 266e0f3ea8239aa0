//! Follows claims, and waits for a task.
//!
//! It looks at the records that an event wrote rather than at its verb, because any step can end a claim: a worker's
//! batch does, and so does a step that finds an expired lease along the way.

use std::collections::HashSet;

use agentcoord::core::record::{Event, FailedAttemptRecord, TaskRecord, TaskTicketRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::TaskStatus;
use agentcoord::core::time::WallMs;

use super::delegations::Delegations;
use super::model::{SpanKind, TaskOutcome, TaskResult, Wait};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use crate::records::{deleted_keys, written_records};

/// Collects the tasks that finish and the attempts that fail.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    pub(super) outcomes: Vec<TaskOutcome>,
    pub(super) delegations: Delegations,
    /// The tasks that were just completed or cancelled. Updating their dependents writes them again, possibly within
    /// the same millisecond.
    finished: HashSet<String>,
}

impl Tasks {
    /// Applies an event. A claim that ends without having been seen to start is drawn from `earliest`.
    pub(super) fn apply(&mut self, spans: &mut Spans, event: &Event, at: WallMs, earliest: WallMs) {
        let failures: Vec<_> = written_records::<FailedAttemptRecord>(event).collect();

        for task in written_records::<TaskRecord>(event) {
            let is_repeat = if matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled) {
                !self.finished.insert(task.key.clone())
            } else {
                self.finished.remove(&task.key);
                false
            };
            if is_repeat {
                continue;
            }

            self.delegations.follow(&task, event, at, spans.since());

            let mut outcome = find_outcome(&task, &failures, event, at);
            follow_claim(spans, &task, outcome.as_mut(), at, earliest);
            self.outcomes.extend(outcome.filter(|_| at >= spans.since()));
        }

        for ticket in written_records::<TaskTicketRecord>(event) {
            let wait = OpenSpan {
                who: agent_lane(&ticket.name),
                start: ticket.since,
                kind: SpanKind::Wait(Wait::Task),
                session: Some(ticket.session.to_string()),
            };
            spans.open(Cause::TaskTicket(ticket.key), wait);
        }
        for ticket in deleted_keys::<TaskTicketRecord>(event) {
            spans.close(&Cause::TaskTicket(ticket.to_owned()), at);
        }
    }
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
    outcome: Option<&mut TaskOutcome>,
    at: WallMs,
    earliest: WallMs,
) {
    let cause = Cause::Claim(task.key.clone());
    let is_held = task.claimed_at.is_some() && task.offer.is_none();
    let holder = task.name.as_deref().filter(|_| is_held).map(agent_lane);

    let ended_claim = match (spans.take(&cause), outcome) {
        (Some(mut claim), None) if holder.as_ref() == Some(&claim.who) => {
            // The title may have been edited.
            claim.kind = task_span(task, None);
            spans.open(cause, claim);
            return;
        }
        (Some(claim), None) => Some((claim.who, claim.start, None)),
        (Some(claim), Some(outcome)) => {
            outcome.claimed_at = Some(claim.start);
            Some((claim.who, claim.start, Some(outcome.result.clone())))
        }
        // Only a claimed task can be completed or fail, but any task can be cancelled.
        (None, Some(outcome)) if !matches!(outcome.result, TaskResult::Cancelled { .. }) => {
            let start = earliest.max(task.created_at);
            let result = Some(outcome.result.clone());
            outcome.who.clone().map(|who| (who, start, result))
        }
        (None, _) => None,
    };

    if let Some((who, start, result)) = ended_claim {
        spans.add(&who, start, at, task_span(task, result));
        spans.note_progress(&who, at);
    }

    // One step can end a claim and hand the task to the next agent.
    if let Some(holder) = holder {
        spans.note_progress(&holder, at);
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
        claimed_at: None,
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

//! Follows claims.
//!
//! It looks at the records that an event wrote rather than at its verb, because any transaction can end a claim: a
//! worker's batch does, and so does a transaction that finds an expired lease along the way.

use std::collections::HashSet;

use agentcoord::core::record::{Event, FailedAttemptRecord, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::TaskStatus;
use agentcoord::core::time::WallMs;

use super::delegations::Delegations;
use super::model::{SpanKind, TaskOutcome, TaskResult};
use super::spans::{Cause, OpenSpan, Spans, agent_lane};
use super::task_waits::TaskWaits;
use crate::records::{deleted_keys, written_records};

/// Collects the tasks that finish and the attempts that fail.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    pub(super) outcomes: Vec<TaskOutcome>,
    pub(super) delegations: Delegations,
    pub(super) waits: TaskWaits,
    /// The tasks that were just completed or cancelled. Updating their dependents writes them again, possibly within
    /// the same millisecond.
    finished: HashSet<String>,
}

impl Tasks {
    /// Applies an event. A claim that ends without having been seen to start is drawn from `earliest`.
    pub(super) fn apply(&mut self, spans: &mut Spans, event: &Event, at: WallMs, earliest: WallMs) {
        let failures: Vec<_> = written_records::<FailedAttemptRecord>(event).collect();

        for task in written_records::<TaskRecord>(event) {
            if !matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled) {
                self.finished.remove(&task.key);
            } else if self.finished.contains(&task.key) {
                continue;
            } else {
                self.finished.insert(task.key.clone());
            }

            self.delegations.follow(&task, event, at, spans.since());

            let mut outcome = find_outcome(&task, &failures, event, at);
            follow_claim(spans, &task, outcome.as_mut(), at, earliest);
            if at >= spans.since() {
                self.outcomes.extend(outcome);
            }
            self.waits.follow_task(&task.key, Some(task.record));
        }
        for key in deleted_keys::<TaskRecord>(event) {
            self.waits.follow_task(key, None);
        }

        self.waits.apply(spans, event, at);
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

/// Brings the span of a task's claim up to date. If the claim ends with `outcome`, fills in when it began.
fn follow_claim(
    spans: &mut Spans,
    task: &Keyed<TaskRecord>,
    outcome: Option<&mut TaskOutcome>,
    at: WallMs,
    earliest: WallMs,
) {
    let cause = Cause::Claim(task.key.clone());
    let holder = find_holder(task);

    match spans.take(&cause) {
        // The claim continues, but the title may have been edited.
        Some(mut claim) if outcome.is_none() && holder.as_ref() == Some(&claim.who) => {
            claim.kind = task_span(task, None);
            spans.open(cause, claim);
            return;
        }
        Some(claim) => {
            // Without an outcome, the task was handed back.
            let result = outcome.as_ref().map(|outcome| outcome.result.clone());
            spans.add(&claim.who, claim.start, at, task_span(task, result));
            spans.note_progress(&claim.who, at);

            if let Some(outcome) = outcome {
                outcome.claimed_at = Some(claim.start);
            }
        }
        None => {
            if let Some(outcome) = outcome {
                add_unseen_claim(spans, task, outcome, earliest);
            }
        }
    }

    // One transaction can end a claim and hand the task to the next agent.
    if let Some(holder) = holder {
        spans.note_progress(&holder, at);
        open_claim(spans, task);
    }
}

/// Returns the lane of the agent that has a confirmed claim on the task.
fn find_holder(task: &TaskRecord) -> Option<String> {
    if task.claimed_at.is_none() || task.offer.is_some() {
        return None;
    }
    task.name.as_deref().map(agent_lane)
}

/// Adds the claim that an outcome implies, when it began before the first event that we've seen.
fn add_unseen_claim(spans: &mut Spans, task: &Keyed<TaskRecord>, outcome: &TaskOutcome, earliest: WallMs) {
    // Only a claimed task can be completed or fail, but any task can be cancelled.
    if matches!(outcome.result, TaskResult::Cancelled { .. }) {
        return;
    }
    let Some(who) = &outcome.who else { return };

    let start = earliest.max(task.created_at);
    spans.add(who, start, outcome.at, task_span(task, Some(outcome.result.clone())));
    spans.note_progress(who, outcome.at);
}

/// Returns how the event ended the task or an attempt at it, if it did.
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
                will_retry: !status.is_final() && !task.facts().is_parked(),
            };
            (&failure.name, result)
        }
        (None, TaskStatus::Completed) if has_just_finished => (&task.name, TaskResult::Completed),
        (None, TaskStatus::Cancelled) if has_just_finished => {
            let reason = task.error.clone().unwrap_or_default();
            let stands_in_for = task.facts().stands_in_for();
            (&task.name, TaskResult::Cancelled { reason, stands_in_for })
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

//! Works out which requests for approval belong to a task, and describes what became of them.

use agentcoord::Result;
use agentcoord::backend::Connection;
use agentcoord::core::agent::SessionKind;
use agentcoord::core::approval::{ApprovalStatus, Verdict};
use agentcoord::core::op::Actor;
use agentcoord::core::record::{ApprovalRecord, Event, TaskRecord};

use super::entry::{Entry, Kind};
use crate::narration::{fetch_session, find_subject_approval};
use crate::records::written_records;

/// Describes what an event did to a request that one of the task's steps has made.
pub(super) fn describe_own_request(event: &Event, task: &str) -> Option<Entry> {
    let is_own = |approval: &ApprovalRecord| approval.origin().is_some_and(|origin| origin.task == task);

    // Any event can expire a request along the way.
    let written = written_records::<ApprovalRecord>(event).find(|approval| is_own(approval))?;
    if written.status == ApprovalStatus::Expired {
        let text = format!("Approval {} expired", written.key);
        return Some(Entry::new(event.at, "", Kind::Failure, text));
    }

    let approval = find_subject_approval(event).filter(|approval| is_own(approval))?;
    let label = format!("{} {}: {}", approval.key, approval.action_type, approval.description);
    let entry = |by: &str, kind, action: &str| Entry::new(event.at, by, kind, format!("{action} {label}"));

    Some(match event.verb.as_str() {
        "workflow/ask" if let Some(question) = &approval.question => {
            let action = if question.previous.is_some() {
                "asked again in"
            } else {
                "asked question"
            };
            entry(&approval.requested_by, Kind::Wait, action).quoting(question.problem.as_deref())
        }
        "workflow/ask" => entry(&approval.requested_by, Kind::Wait, "requested approval"),
        "approval/cancel" => entry(&approval.requested_by, Kind::Failure, "cancelled approval"),
        "approval/vote" => {
            let vote = approval.votes.last()?;
            let (kind, action) = match (approval.status, vote.verdict) {
                (ApprovalStatus::Pending, Verdict::Approve) => (Kind::Routine, "voted for"),
                (ApprovalStatus::Pending, Verdict::Reject) => (Kind::Routine, "voted against"),
                (_, Verdict::Approve) if vote.reply_digest.is_some() => (Kind::Success, "replied to"),
                (_, Verdict::Approve) => (Kind::Success, "approved"),
                (_, Verdict::Reject) => (Kind::Failure, "rejected"),
            };
            entry(&vote.by, kind, action).quoting(vote.note.as_deref())
        }
        _ => return None,
    })
}

/// Whether an ordinary request from the agent that has claimed a task is about that task.
///
/// A coding agent works on one thing at a time. A worker may run many tasks in one session, so its request only counts
/// if the idempotency key names the task.
pub(super) async fn is_request_for_task(
    connection: &Connection,
    event: &Event,
    key: &str,
    task: &TaskRecord,
) -> Result<bool> {
    let idempotency_key = find_subject_approval(event).and_then(|approval| approval.record.key);
    if idempotency_key.is_some_and(|text| text.contains(key)) {
        return Ok(true);
    }

    match &event.actor {
        Actor::Session(id) if task.session.as_ref() == Some(id) => {
            let session = fetch_session(connection, id).await?;
            Ok(session.is_some_and(|session| session.kind == SessionKind::Shell))
        }
        // A team's agent has a session of its own for each task.
        _ => Ok(true),
    }
}

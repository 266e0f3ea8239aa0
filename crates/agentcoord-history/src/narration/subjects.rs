//! Works out which tasks and agents an event is about.
//!
//! That isn't obvious, because an event contains every record that its transaction wrote, in no useful order. These
//! include bystanders, such as dependent tasks and sessions whose heartbeat was due for a check.

use agentcoord::core::approval::CastVote;
use agentcoord::core::lock::RevokeLock;
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::core::record::{
    ApprovalRecord, Event, FailedAttemptRecord, LockRecord, MessageRecord, SessionRecord, StepRecord, TaskRecord,
};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTask, Claim, ClaimTask, CreateTasks, WithdrawTask};
use agentcoord::core::workflow::{LetterRecord, SendToTask, SpawnSubtasks, StoredKind, split_step_key};
use agentcoord::monitoring::outcome::{Outcome, Record};

use crate::records::{deleted_keys, reply, written_records};

/// Finds the tasks that a request was about. Only its reply tells them apart from the others.
pub(super) fn find_subject_tasks(event: &Event, verb: &str) -> Vec<Keyed<TaskRecord>> {
    let keys = match verb {
        "create" | "run" => reply::<CreateTasks>(event).map(|created| {
            let new_tasks = created.items.into_iter().filter(|task| !task.duplicate);
            new_tasks.map(|task| task.key).collect()
        }),
        "claim" | "confirm" => match reply::<ClaimTask>(event) {
            Some(Claim::Claimed(claim)) => Some(vec![claim.key]),
            _ => None,
        },
        "withdraw" => reply::<WithdrawTask>(event).map(|withdrawn| Vec::from_iter(withdrawn.key)),
        // The other verbs with a description all have the same reply.
        _ => reply::<CancelTask>(event).map(|changed| vec![changed.key]),
    };

    let keys = keys.unwrap_or_default();
    written_records(event).filter(|task| keys.contains(&task.key)).collect()
}

/// Finds the short ID of the task that a `workflow/…` event is about.
pub(super) fn find_workflow_task(event: &Event) -> Option<String> {
    Some(match event.verb.strip_prefix("workflow/")? {
        "ask" => find_subject_approval(event)?.origin()?.task.to_owned(),
        "spawn" => find_new_subtasks(event).pop()?.facts().origin()?.task.to_owned(),
        "send" => reply::<SendToTask>(event).filter(|sent| !sent.duplicate)?.key,
        "withdraw" => list_withdrawn_waits(event).pop()?.0,
        "save" | "save_many" => {
            let steps = list_saved_steps(event);
            let (first, _) = steps.first()?;
            if steps.iter().any(|(task, _)| task != first) {
                return None;
            }
            first.clone()
        }
        verb => find_subject_tasks(event, verb).pop()?.key,
    })
}

/// Lists the functions' results that an event has saved, each as a task's short ID and a step's name. Waits are saved
/// too, but other events describe those.
pub(super) fn list_saved_steps(event: &Event) -> Vec<(String, String)> {
    let describe = |Keyed { key, record }: Keyed<StepRecord>| {
        let [_, kind, name] = split_step_key(&key);
        (kind == StoredKind::Step.word()).then(|| (record.task, name.to_owned()))
    };
    written_records(event).filter_map(describe).collect()
}

/// Lists the waits that an event has withdrawn, each as a task's short ID and a wait's name.
pub(crate) fn list_withdrawn_waits(event: &Event) -> Vec<(String, String)> {
    if event.verb != "workflow/withdraw" {
        return Vec::new();
    }
    let describe = |Keyed { key, record }: Keyed<StepRecord>| {
        let [_, _, name] = split_step_key(&key);
        record.withdrawn_after.map(|_| (record.task, name.to_owned()))
    };
    written_records(event).filter_map(describe).collect()
}

/// Finds the tasks that have taken over a finished chat's unread messages in this event.
pub(crate) fn find_successors(event: &Event) -> Vec<Keyed<TaskRecord>> {
    if deleted_keys::<LetterRecord>(event).next().is_none() {
        return Vec::new();
    }

    let unread = Vec::from_iter(written_records::<LetterRecord>(event).filter(|letter| letter.is_read.is_none()));
    let is_recipient = |task: &Keyed<TaskRecord>| unread.iter().any(|letter| letter.key.starts_with(task.id.as_str()));
    let chats = written_records::<TaskRecord>(event).filter(|task| task.is_chat.is_some());
    chats.filter(is_recipient).collect()
}

pub(super) fn find_new_subtasks(event: &Event) -> Vec<Keyed<TaskRecord>> {
    let created = reply::<SpawnSubtasks>(event)
        .map(|created| created.items)
        .unwrap_or_default();
    written_records(event)
        .filter(|task| created.iter().any(|new| new.key == task.key))
        .collect()
}

/// Finds the approval that was requested, voted on or cancelled. Those verbs all have the same reply.
pub(crate) fn find_subject_approval(event: &Event) -> Option<Keyed<ApprovalRecord>> {
    let key = reply::<CastVote>(event)?.key;
    written_records(event).find(|approval| approval.key == key)
}

/// Finds the task that an event is about, if there's exactly one.
#[must_use]
pub fn find_task_key(event: &Event) -> Option<String> {
    match Record::from_event(event).map(|record| record.outcome) {
        Some(Outcome::LandingStarted(landing) | Outcome::LandingFinished { landing, .. }) => landing.task,
        Some(Outcome::Worked(turn)) => Some(turn.task),
        Some(_) => None,
        None if event.verb.starts_with("workflow/") => find_workflow_task(event),
        None => {
            let ("task" | "schedule", verb) = event.verb.split_once('/')? else {
                return None;
            };
            let mut tasks = find_subject_tasks(event, verb);
            if tasks.len() != 1 {
                return None;
            }
            tasks.pop().map(|task| task.key)
        }
    }
}

/// Finds the name of the agent whose attempt at a task a request completed or failed.
pub(super) fn find_claimant(event: &Event) -> Option<String> {
    let verb = event
        .verb
        .strip_prefix("task/")
        .filter(|verb| matches!(*verb, "complete" | "fail"))?;
    let task = find_subject_tasks(event, verb).pop()?;

    // A task that goes back to the queue no longer names its agent.
    let attempt = FailedAttemptRecord::key(&task.key, task.failed_attempts.unwrap_or_default());
    match written_records::<FailedAttemptRecord>(event).find(|failure| failure.key == attempt) {
        Some(failure) => failure.record.name,
        None => task.record.name,
    }
}

/// Finds the session that an `agent/…` request was about.
pub(super) fn find_subject_session(event: &Event, verb: &str) -> Option<Keyed<SessionRecord>> {
    let is_subject = |session: &Keyed<SessionRecord>| match (verb, &event.actor) {
        ("register", _) => session.started_at == event.at,
        ("evict", _) => session.ended_at.is_some(),
        (_, Actor::Session(id)) => session.key == id.as_str(),
        _ => false,
    };

    // If none stands out, fall back on the first.
    let mut first = None;
    for session in written_records::<SessionRecord>(event) {
        if is_subject(&session) {
            return Some(session);
        }
        first.get_or_insert(session);
    }
    first
}

/// Whether an event happened to the agent called `name`, whoever caused it.
#[must_use]
pub fn affects_agent(event: &Event, name: &str) -> bool {
    is_aimed_at_agent(event, name) || has_side_effect_on_agent(event, name)
}

/// Whether the request itself was about the agent, or about something of the agent's.
fn is_aimed_at_agent(event: &Event, name: &str) -> bool {
    let (noun, verb) = event.verb.split_once('/').unwrap_or_default();
    let is_agent = |principal: &str| Principal::parse_agent(principal) == Some(name);
    let is_own_task = |task: &Keyed<TaskRecord>| task.name.as_deref() == Some(name);

    match (noun, verb) {
        ("agent", _) => find_subject_session(event, verb).is_some_and(|session| session.name == name),
        ("lock", "revoke") => {
            reply::<RevokeLock>(event).is_some_and(|revoked| revoked.grants.iter().any(|grant| grant.name == name))
        }
        ("task", _) => {
            find_subject_tasks(event, verb).iter().any(is_own_task) || find_claimant(event).as_deref() == Some(name)
        }
        ("board", _) => {
            written_records::<MessageRecord>(event).any(|message| message.to.iter().flatten().any(|to| is_agent(to)))
        }
        ("approval", _) => written_records::<ApprovalRecord>(event).any(|approval| is_agent(&approval.requested_by)),
        _ => Record::from_event(event)
            .is_some_and(|record| matches!(record.outcome, Outcome::Refused(refusal) if refusal.holder == name)),
    }
}

/// Whether the transaction also ended the agent's session, or offered it a lock or a task that it was waiting for.
fn has_side_effect_on_agent(event: &Event, name: &str) -> bool {
    let has_ended = |session: Keyed<SessionRecord>| session.name == name && session.ended_at.is_some();
    let is_offered_lock = |lock: Keyed<LockRecord>| lock.name == name && lock.offer.is_some();
    let is_offered_task = |task: Keyed<TaskRecord>| task.name.as_deref() == Some(name) && task.offer.is_some();

    written_records::<SessionRecord>(event).any(has_ended)
        || written_records::<LockRecord>(event).any(is_offered_lock)
        || written_records::<TaskRecord>(event).any(is_offered_task)
}

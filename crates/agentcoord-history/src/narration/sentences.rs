//! Describes an event in one line, for people. The line may contain untrusted text, which callers must escape.

use agentcoord::audit::{BackendChange, Entry};
use agentcoord::backend::EngineKind;
use agentcoord::core::agent::SessionKind;
use agentcoord::core::lock::{ReleaseLock, RevokeLock};
use agentcoord::core::record::{
    ApprovalRecord, AuditRecord, Event, LockRecord, LockTicketRecord, SessionRecord, TaskRecord, TaskTicketRecord,
    ThreadRecord,
};
use agentcoord::core::schedule::SetSchedule;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTasks, Pause, TaskStatus, TurnTasks};
use agentcoord::core::workflow::LetterRecord;
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::{Outcome, Record};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_util::escape::shorten_principal;
use agentcoord_util::text::shorten_title;

use super::detail::Detail;
use super::name_cache::{NameCache, join_paths};
use super::outcomes::describe_outcome;
use super::subjects::{
    find_new_subtasks, find_subject_approval, find_subject_session, find_subject_tasks, find_successors,
    find_workflow_task, list_saved_steps, list_withdrawn_waits,
};
use crate::records::{reply, written_records};

/// If a worker completes or claims more tasks than this at once, or saves more steps, they're counted instead of named.
const MAX_NAMED_TASKS: usize = 3;

/// Describes what `actor` did and what followed from it. Internal events have no description, and neither do those that
/// `detail` hides.
pub(super) fn describe_event(event: &Event, actor: &str, names: &NameCache, detail: Detail) -> Option<String> {
    let who = shorten_principal(actor);

    let mut parts: Vec<String> = describe_action(event, who, names, detail).into_iter().collect();
    parts.extend(describe_side_effects(event, detail));

    (!parts.is_empty()).then(|| parts.join("; "))
}

fn describe_action(event: &Event, who: &str, names: &NameCache, detail: Detail) -> Option<String> {
    if !detail.shows_action(event) {
        return None;
    }

    let (noun, verb) = event.verb.split_once('/').unwrap_or((&event.verb, ""));

    match noun {
        "agent" => describe_agent_event(event, verb, who, names, detail),
        "lock" => describe_lock_event(event, verb, who, names, detail),
        "task" if verb == "turn" => describe_worker_batch(event, who),
        "task" if matches!(verb, "pause" | "resume") => describe_pause(event, who),
        "task" if verb == "cancel_many" => describe_bulk_cancellation(event, who),
        "task" => describe_task_event(event, verb, who),
        "workflow" => describe_workflow_event(event, verb, who),
        "schedule" => describe_schedule_event(event, verb, who),
        "board" => describe_board_event(event, verb, who),
        "approval" => describe_approval_event(event, verb, who),
        "audit" => describe_audit_event(event, who, detail),
        "history" => Record::from_event(event).map(|record| match &record.outcome {
            outcome @ Outcome::Checked { .. } => format!("{who}: {}", describe_outcome(outcome)),
            outcome => format!("{who} {}", describe_outcome(outcome)),
        }),
        _ => None,
    }
}

/// Describes the sessions that ended along the way, and the locks and tasks that were offered to waiting agents.
fn describe_side_effects(event: &Event, detail: Detail) -> Vec<String> {
    let mut effects = Vec::new();

    // For these two verbs, the action itself already says that the session ended.
    if !matches!(event.verb.as_str(), "agent/deregister" | "agent/evict") {
        for session in written_records::<SessionRecord>(event) {
            if session.ended_at.is_some()
                && detail.shows_session(&session)
                && let Some(reason) = &session.reason
            {
                effects.push(format!("{}'s session ended ({reason})", session.name));
            }
        }
    }

    for lock in
        written_records::<LockRecord>(event).filter(|lock| lock.offer.is_some() && detail.shows_lock(&lock.paths))
    {
        effects.push(format!(
            "{} was offered the lock on {}",
            lock.name,
            join_paths(&lock.paths)
        ));
    }
    for task in find_successors(event) {
        effects.push(format!("{} took over the unread messages", label_task(&task)));
    }
    for task in written_records::<TaskRecord>(event).filter(|task| task.offer.is_some()) {
        effects.push(format!(
            "{} {} was offered to {}",
            task.key,
            task.title,
            task.name.as_deref().unwrap_or_default()
        ));
    }
    effects
}

fn describe_agent_event(event: &Event, verb: &str, who: &str, names: &NameCache, detail: Detail) -> Option<String> {
    let session = find_subject_session(event, verb)?;
    let name = &session.name;

    if matches!(verb, "register" | "deregister") && !detail.shows_session(&session) {
        return None;
    }

    Some(match verb {
        "register" => match &session.role {
            Some(role) => format!("{name} registered ({role})"),
            None => format!("{name} registered"),
        },
        "deregister" => format!("{who} ended its session"),
        "evict" => format!("{who} evicted {name}"),
        "leave" => format!("{who} snoozed alerts for {name}"),
        "update" => describe_agent_update(&session, who, names)?,
        _ => return None,
    })
}

fn describe_agent_update(session: &Keyed<SessionRecord>, who: &str, names: &NameCache) -> Option<String> {
    // Hooks set the status to "working" at every step, which isn't worth reporting.
    let status = session
        .status
        .as_deref()
        .filter(|status| !status.is_empty() && Activity::from_status(status) != Some(Activity::Working));

    // A status that a hook wrote reads as a sentence about the agent.
    if session.kind == SessionKind::Shell
        && let Some(status) = status
        && let Some(activity) = Activity::from_status(status)
    {
        return Some(match activity {
            Activity::Idle => format!("{who} finished its turn"),
            _ => format!("{who} is {}", activity.describe()),
        });
    }

    let new_work = session
        .working_on
        .as_deref()
        .filter(|work| !work.is_empty() && !names.has_announced(&session.key, work));
    let facts: Vec<&str> = [status, new_work].into_iter().flatten().collect();

    (!facts.is_empty()).then(|| format!("{who}: {}", facts.join(", ")))
}

fn describe_lock_event(event: &Event, verb: &str, who: &str, names: &NameCache, detail: Detail) -> Option<String> {
    let (action, paths) = match verb {
        "acquire" | "confirm" => return describe_lock_request(event, detail),
        "revoke" => return describe_revocation(event, who),
        "renew" => (
            "renewed",
            Some(written_records::<LockRecord>(event).next()?.record.paths),
        ),
        "release" => {
            let released = reply::<ReleaseLock>(event).map(|released| released.paths);
            (
                "released",
                released.or_else(|| names.deleted_paths::<LockRecord>(event)),
            )
        }
        "withdraw" => {
            let awaited = names.deleted_paths::<LockTicketRecord>(event);
            (
                "stopped waiting for",
                awaited.or_else(|| names.deleted_paths::<LockRecord>(event)),
            )
        }
        _ => return None,
    };

    match paths {
        Some(paths) => detail
            .shows_lock(&paths)
            .then(|| format!("{who} {action} {}", join_paths(&paths))),
        None => Some(format!("{who} {action} a lock")),
    }
}

/// Describes a request for a lock, which was either granted or queued.
fn describe_lock_request(event: &Event, detail: Detail) -> Option<String> {
    let granted = written_records::<LockRecord>(event).find(|lock| lock.offer.is_none());

    let (name, action, paths, intent) = if let Some(Keyed { record: lock, .. }) = granted {
        (lock.name, "locked", lock.paths, lock.intent)
    } else {
        let ticket = written_records::<LockTicketRecord>(event).next()?.record;
        (ticket.name, "is waiting for", ticket.paths, ticket.intent)
    };

    let sentence = format!("{name} {action} {}", join_paths(&paths));
    detail
        .shows_lock(&paths)
        .then(|| with_reason(sentence, intent.as_deref()))
}

fn describe_revocation(event: &Event, who: &str) -> Option<String> {
    let grants = reply::<RevokeLock>(event)?.grants;
    let losses: Vec<String> = grants
        .iter()
        .map(|grant| format!("{} from {}", join_paths(&grant.paths), grant.name))
        .collect();

    (!losses.is_empty()).then(|| format!("{who} revoked {}", losses.join(", ")))
}

/// Describes the transaction in which a worker reports the tasks that it has finished, and claims the next ones.
fn describe_worker_batch(event: &Event, who: &str) -> Option<String> {
    let batch = reply::<TurnTasks>(event)?;
    let tasks: Vec<Keyed<TaskRecord>> = written_records(event).collect();
    let find_task = |key: &str| tasks.iter().find(|task| task.key == key);

    let mut completed = Vec::new();
    let mut failures = Vec::new();
    for ended in batch.ends.iter().flatten() {
        let Some(task) = find_task(&ended.key) else { continue };
        if ended.status == TaskStatus::Completed {
            completed.push(task);
        } else {
            failures.push(describe_failure(task, ended.status));
        }
    }
    let claimed: Vec<_> = batch.claims.iter().filter_map(|claim| find_task(&claim.key)).collect();

    let mut parts = Vec::from_iter(list_tasks("completed", &completed));
    parts.extend(failures);
    parts.extend(list_tasks("claimed", &claimed));
    (!parts.is_empty()).then(|| format!("{who} {}", parts.join("; ")))
}

fn describe_pause(event: &Event, who: &str) -> Option<String> {
    Some(match Pause::find_change(event)? {
        (scope, Some(pause)) => with_reason(format!("{who} paused {scope}"), pause.reason.as_deref()),
        (scope, None) => format!("{who} resumed {scope}"),
    })
}

fn list_tasks(action: &str, tasks: &[&Keyed<TaskRecord>]) -> Option<String> {
    match tasks.len() {
        0 => None,
        1..=MAX_NAMED_TASKS => {
            let labels: Vec<String> = tasks.iter().map(|task| label_task(task)).collect();
            Some(format!("{action} {}", labels.join(", ")))
        }
        count => Some(format!("{action} {count} tasks")),
    }
}

fn describe_failure(task: &Keyed<TaskRecord>, status: TaskStatus) -> String {
    let sentence = format!("failed {}, now {}", label_task(task), TaskState::from(status).word());
    with_reason(sentence, task.error.as_deref())
}

fn describe_workflow_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    Some(match verb {
        "save" | "save_many" => match &list_saved_steps(event)[..] {
            [] => return None,
            steps if steps.len() > MAX_NAMED_TASKS => format!("{who} saved {} steps", steps.len()),
            steps => {
                // An event only has the task's title if the step has changed the task too.
                let tasks: Vec<Keyed<TaskRecord>> = written_records(event).collect();
                let label = |(key, name): &(String, String)| match tasks.iter().find(|task| task.key == *key) {
                    Some(task) => format!("step {name} of {}", label_task(task)),
                    None => format!("step {name} of {key}"),
                };
                format!("{who} saved {}", steps.iter().map(label).collect::<Vec<_>>().join(", "))
            }
        },
        "ask" => {
            let request = describe_approval_event(event, "request", who)?;
            format!("{request} (task {})", find_workflow_task(event)?)
        }
        "spawn" => {
            let parent = find_workflow_task(event)?;
            match &find_new_subtasks(event)[..] {
                [subtask] => format!("{who} added {} as a subtask of {parent}", label_task(subtask)),
                subtasks => format!("{who} added {} subtasks to {parent}", subtasks.len()),
            }
        }
        "send" => describe_message(event, who)?,
        "withdraw" => {
            let names = Vec::from_iter(list_withdrawn_waits(event).into_iter().map(|(_, name)| name));
            let waits = match names.len() {
                ..=MAX_NAMED_TASKS => names.join(", "),
                count => format!("{count} waits"),
            };
            format!("{who} stopped waiting at {waits} (task {})", find_workflow_task(event)?)
        }
        // A handler may set its state many times a second, and the event doesn't have the value.
        "state" => return None,
        "park" => {
            let task = find_subject_tasks(event, verb).pop()?;
            format!("{who} left {} {}", label_task(&task), task.facts().wait()?)
        }
        "redo" => {
            let task = find_subject_tasks(event, verb).pop()?;
            format!("{who} retried {} from an earlier step", label_task(&task))
        }
        "restart" => {
            let task = find_subject_tasks(event, verb).pop()?;
            format!("{who} retried {} from the start", label_task(&task))
        }
        _ => return None,
    })
}

fn describe_message(event: &Event, who: &str) -> Option<String> {
    let key = find_workflow_task(event)?;
    let topic = written_records::<LetterRecord>(event).find_map(|letter| letter.record.topic);
    let topic = topic.map(|topic| format!(" on the topic {topic}")).unwrap_or_default();

    let is_new = |task: &Keyed<TaskRecord>| task.is_chat.is_some() && task.created_at == event.at;
    Some(
        match written_records::<TaskRecord>(event).find(|task| task.key == key && is_new(task)) {
            Some(task) if task.messages_sent == Some(1) => {
                format!("{who} added {} with a message{topic}", label_task(&task))
            }
            _ => format!("{who} sent a message to task {key}{topic}"),
        },
    )
}

fn describe_schedule_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    if verb == "run" {
        let task = find_subject_tasks(event, verb).pop()?;
        return Some(format!("{} added {}", task.created_by, label_task(&task)));
    }

    // The other verbs have the same reply.
    let schedule = reply::<SetSchedule>(event).filter(|schedule| schedule.has_changed)?;
    let action = if verb == "remove" { "removed" } else { "set" };
    Some(format!("{who} {action} the schedule {}", schedule.name))
}

fn describe_bulk_cancellation(event: &Event, who: &str) -> Option<String> {
    Some(match reply::<CancelTasks>(event)?.count {
        1 => format!("{who} cancelled 1 task"),
        count => format!("{who} cancelled {count} tasks"),
    })
}

fn label_task(task: &Keyed<TaskRecord>) -> String {
    format!("{} {}", task.key, shorten_title(&task.title))
}

fn describe_task_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    let tasks = find_subject_tasks(event, verb);

    if verb == "create" && tasks.len() > 1 {
        return Some(format!("{who} added {} tasks", tasks.len()));
    }
    let Some(task) = tasks.first() else {
        let is_waiting =
            matches!(verb, "claim" | "confirm") && written_records::<TaskTicketRecord>(event).next().is_some();
        return is_waiting.then(|| format!("{who} is waiting for a task"));
    };

    let label = label_task(task);
    Some(match verb {
        "create" => format!("{who} added {label}"),
        "claim" | "confirm" => format!("{who} claimed {label}"),
        "start" => format!("{who} started {label}"),
        "progress" => {
            let percent = task.percent.map(|percent| format!("{percent}%"));
            let facts: Vec<String> = [percent, task.facts().note()].into_iter().flatten().collect();
            format!("{who} reported on {label}: {}", facts.join(", "))
        }
        "extend" => format!("{who} extended the claim on {label}"),
        "complete" | "settle" => format!("{who} completed {label}"),
        "fail" => format!("{who} {}", describe_failure(task, task.status)),
        "release" | "withdraw" => format!("{who} released {label}"),
        "snooze" => with_reason(format!("{who} snoozed {label}"), task.note.as_deref()),
        "delegate" => with_reason(format!("{who} handed over {label}"), task.note.as_deref()),
        "assign" if task.session.is_some() => {
            format!("{who} assigned {label} to {}", task.name.as_deref().unwrap_or_default())
        }
        "assign" => format!("{who} returned {label} to the queue"),
        "update" | "edit" => format!("{who} changed {label}"),
        "cancel" => format!("{who} cancelled {label}"),
        "redrive" => format!("{who} retried {label}"),
        _ => return None,
    })
}

fn describe_board_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    if verb == "read" {
        return Some(format!("{who} read new messages"));
    }

    let thread = written_records::<ThreadRecord>(event).next()?;
    let label = format!("{} {}", thread.key, thread.title);

    Some(match verb {
        "open" => format!("{who} opened {label}"),
        "post" => format!("{who} posted in {label}"),
        "update" => format!("{who} changed {label}: {}", thread.status.word()),
        _ => return None,
    })
}

fn describe_approval_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    let approval = find_subject_approval(event).or_else(|| written_records::<ApprovalRecord>(event).next())?;
    let label = format!("{} {}: {}", approval.key, approval.action_type, approval.description);

    Some(match verb {
        "request" if approval.question.is_some() => format!("{who} asked question {label}"),
        "request" => format!("{who} requested approval {label}"),
        "vote" if approval.has_reply.is_some() => format!("{who} replied to {label}"),
        "vote" => format!("{who} voted on {label}, now {}", approval.status.word()),
        "cancel" => format!("{who} cancelled {label}"),
        "consume" => format!("{who} used approval {label}"),
        _ => return None,
    })
}

fn describe_audit_event(event: &Event, who: &str, detail: Detail) -> Option<String> {
    let record = written_records::<AuditRecord>(event).next()?;
    // Reporting a damaged entry is the job of `audit verify`.
    let entry = Entry::decode(&record.entry).ok()?;

    Some(match entry.backend_change().filter(|_| detail == Detail::Normal) {
        Some(BackendChange::Switch(Some(EngineKind::Sqlite))) => "the workspace moved to sqlite".to_owned(),
        Some(BackendChange::Switch(Some(EngineKind::Redis))) => "the workspace moved to redis".to_owned(),
        Some(BackendChange::Switch(None)) => "the workspace was opened to other machines".to_owned(),
        _ => format!("{who} logged {}: {}", entry.decision_type, entry.context),
    })
}

fn with_reason(sentence: String, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("{sentence}: {reason}"),
        None => sentence,
    }
}

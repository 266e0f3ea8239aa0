//! Describes an event in one line, for people. The line may contain untrusted text, which callers must escape.

use agentcoord::activity::Activity;
use agentcoord::core::agent::SessionKind;
use agentcoord::core::record::{
    ApprovalRecord, AuditRecord, Event, LockRecord, LockTicketRecord, SessionRecord, TaskRecord, TaskTicketRecord,
    ThreadRecord,
};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTask, Claim, ClaimTask, CreateTasks, WithdrawTask};
use agentcoord_history::records::{deleted_keys, reply, written_records};

use super::name_cache::{NameCache, join_paths};
use crate::output::text::shorten_principal;

/// Describes what `actor` did and what followed from it. Internal events have no description.
pub(super) fn describe_event(event: &Event, actor: &str, names: &NameCache) -> Option<String> {
    let who = shorten_principal(actor);

    let mut parts: Vec<String> = describe_action(event, who, names).into_iter().collect();
    parts.extend(describe_side_effects(event));

    (!parts.is_empty()).then(|| parts.join("; "))
}

fn describe_action(event: &Event, who: &str, names: &NameCache) -> Option<String> {
    let (noun, verb) = event.verb.split_once('/').unwrap_or((&event.verb, ""));

    match noun {
        "agent" => describe_agent_event(event, verb, who, names),
        "lock" => describe_lock_event(event, verb, who, names),
        "task" => describe_task_event(event, verb, who),
        "board" => describe_board_event(event, verb, who),
        "approval" => describe_approval_event(event, verb, who),
        "audit" => describe_audit_event(event, who),
        _ => None,
    }
}

/// Describes the sessions that ended along the way, and the locks and tasks that were offered to waiting agents.
fn describe_side_effects(event: &Event) -> Vec<String> {
    let mut effects = Vec::new();

    // For these two verbs, the action itself already says that the session ended.
    if !matches!(event.verb.as_str(), "agent/deregister" | "agent/evict") {
        for session in written_records::<SessionRecord>(event) {
            if session.ended_at.is_some()
                && let Some(reason) = &session.reason
            {
                effects.push(format!("{}'s session ended ({reason})", session.name));
            }
        }
    }

    for lock in written_records::<LockRecord>(event).filter(|lock| lock.offer.is_some()) {
        effects.push(format!(
            "{} was offered the lock on {}",
            lock.name,
            join_paths(&lock.paths)
        ));
    }
    for task in written_records::<TaskRecord>(event).filter(|task| task.offer.is_some()) {
        effects.push(format!(
            "{} was offered to {}",
            task.key,
            task.name.as_deref().unwrap_or_default()
        ));
    }
    effects
}

fn describe_agent_event(event: &Event, verb: &str, who: &str, names: &NameCache) -> Option<String> {
    let session = written_records::<SessionRecord>(event).next()?;
    let name = &session.name;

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
            _ => format!("{who} {status}"),
        });
    }

    let new_work = session
        .working_on
        .as_deref()
        .filter(|work| !work.is_empty() && !names.has_announced(&session.key, work));
    let facts: Vec<&str> = [status, new_work].into_iter().flatten().collect();

    (!facts.is_empty()).then(|| format!("{who}: {}", facts.join(", ")))
}

fn describe_lock_event(event: &Event, verb: &str, who: &str, names: &NameCache) -> Option<String> {
    let removed: Vec<String> = deleted_keys::<LockRecord>(event)
        .map(|token| names.lock_name(token))
        .collect();

    Some(match verb {
        "acquire" | "confirm" => describe_lock_request(event)?,
        "renew" => {
            let lock = written_records::<LockRecord>(event).next()?;
            format!("{who} renewed {}", join_paths(&lock.paths))
        }
        "release" if removed.is_empty() => format!("{who} released part of a lock"),
        "release" => format!("{who} released {}", removed.join(", ")),
        "revoke" if !removed.is_empty() => format!("{who} revoked {}", removed.join(", ")),
        "withdraw" => format!("{who} stopped waiting for a lock"),
        _ => return None,
    })
}

/// Describes a request for a lock, which was either granted or queued.
fn describe_lock_request(event: &Event) -> Option<String> {
    if let Some(lock) = written_records::<LockRecord>(event).find(|lock| lock.offer.is_none()) {
        let sentence = format!("{} locked {}", lock.name, join_paths(&lock.paths));
        return Some(with_reason(sentence, lock.intent.as_deref()));
    }

    let ticket = written_records::<LockTicketRecord>(event).next()?;
    let sentence = format!("{} is waiting for {}", ticket.name, join_paths(&ticket.paths));
    Some(with_reason(sentence, ticket.intent.as_deref()))
}

/// Finds the tasks that a request was about.
///
/// Its event also has every other task that the step touched, such as dependents and expired claims, in no useful order.
/// Only the reply tells them apart.
fn find_subject_tasks(event: &Event, verb: &str) -> Vec<Keyed<TaskRecord>> {
    let keys = match verb {
        "create" => reply::<CreateTasks>(event).map(|created| {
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

    let label = format!("{} {}", task.key, task.title);
    Some(match verb {
        "create" => format!("{who} added {label}"),
        "claim" | "confirm" => format!("{who} claimed {label}"),
        "start" => format!("{who} started {label}"),
        "progress" => {
            let percent = task.percent.map(|percent| format!("{percent}%"));
            let facts: Vec<String> = [percent, task.note.clone()].into_iter().flatten().collect();
            format!("{label}: {}", facts.join(", "))
        }
        "extend" => format!("{who} extended the claim on {label}"),
        "complete" | "settle" => format!("{who} completed {label}"),
        "fail" => with_reason(
            format!("{who} failed {label}, now {}", task.status.word()),
            task.error.as_deref(),
        ),
        "release" | "withdraw" => format!("{who} released {label}"),
        "snooze" => with_reason(format!("{who} snoozed {label}"), task.note.as_deref()),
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
    let approval = written_records::<ApprovalRecord>(event).next()?;
    let label = format!("{} {}: {}", approval.key, approval.action_type, approval.description);

    Some(match verb {
        "request" => format!("{who} requested approval {label}"),
        "vote" => format!("{who} voted on {label}, now {}", approval.status.word()),
        "cancel" => format!("{who} cancelled {label}"),
        "consume" => format!("{who} used approval {label}"),
        _ => return None,
    })
}

fn describe_audit_event(event: &Event, who: &str) -> Option<String> {
    let record = written_records::<AuditRecord>(event).next()?;
    // Reporting a damaged entry is the job of `audit verify`.
    let entry = agentcoord::audit::Entry::decode(&record.entry).ok()?;

    Some(format!("{who} logged {}: {}", entry.decision_type, entry.context))
}

fn with_reason(sentence: String, reason: Option<&str>) -> String {
    match reason {
        Some(reason) => format!("{sentence}: {reason}"),
        None => sentence,
    }
}

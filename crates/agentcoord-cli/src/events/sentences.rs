//! The description of an event, in one line for people. It may contain foreign text, which callers must escape.

use agentcoord::activity::Activity;
use agentcoord::core::agent::SessionKind;
use agentcoord::core::record::{
    ApprovalRecord, AuditRecord, Event, LockRecord, LockTicketRecord, SessionRecord, TaskRecord, TaskTicketRecord,
    ThreadRecord,
};
use agentcoord::core::table::Table;

use super::known::{Known, paths, written};

/// Returns the description of an event: the change, and its consequences. Some events have none.
pub(super) fn of(event: &Event, by: &str, known: &Known) -> Option<String> {
    let who = by.strip_prefix("agent:").unwrap_or(by);
    let mut parts: Vec<String> = headline(event, who, known).into_iter().collect();
    for (_, session) in written::<SessionRecord>(event) {
        // The headline says this already.
        let expected = matches!(event.verb.as_str(), "agent/deregister" | "agent/evict");
        if let Some(reason) = session.reason.filter(|_| session.ended_at.is_some() && !expected) {
            parts.push(format!("the session of {} ended ({reason})", session.name));
        }
    }
    for (_, lock) in written::<LockRecord>(event)
        .into_iter()
        .filter(|(_, lock)| lock.offer.is_some())
    {
        parts.push(format!("{} is offered the lock on {}", lock.name, paths(&lock.paths)));
    }
    for (key, task) in written::<TaskRecord>(event)
        .into_iter()
        .filter(|(_, task)| task.offer.is_some())
    {
        parts.push(format!("{key} is offered to {}", task.name.unwrap_or_default()));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

fn headline(event: &Event, who: &str, known: &Known) -> Option<String> {
    let (noun, verb) = event.verb.split_once('/').unwrap_or((&event.verb, ""));
    match noun {
        "agent" => agent(event, verb, who, known),
        "lock" => lock(event, verb, who, known),
        "task" => task(event, verb, who),
        "board" => board(event, verb, who),
        "approval" => approval(event, verb, who),
        "audit" => audit(event, who),
        _ => None,
    }
}

fn agent(event: &Event, verb: &str, who: &str, known: &Known) -> Option<String> {
    let sessions = written::<SessionRecord>(event);
    let (id, session) = sessions.first()?;
    Some(match verb {
        "register" => {
            let role = session
                .role
                .as_ref()
                .map(|role| format!(" ({role})"))
                .unwrap_or_default();
            format!("{} registered{role}", session.name)
        }
        "deregister" => format!("{who} ended its session"),
        "evict" => format!("{who} ended the session of {}", session.name),
        "leave" => format!("{who} leaves {} alone for a time", session.name),
        "update" => {
            let work = session
                .working_on
                .clone()
                .filter(|work| !work.is_empty() && !known.has_told(id, work));
            // The hooks of coding agents say at each step that the agent works.
            let status = session
                .status
                .clone()
                .filter(|status| !matches!(status.as_str(), "" | "working"));
            // What the hooks say is a sentence about the agent.
            let told = status
                .as_deref()
                .and_then(|status| match Activity::from_status(status)? {
                    Activity::Idle => Some("has ended its turn"),
                    _ => Some(status),
                });
            if let Some(told) = told.filter(|_| session.kind == SessionKind::Shell) {
                return Some(format!("{who} {told}"));
            }
            let facts: Vec<String> = [status, work].into_iter().flatten().collect();
            if facts.is_empty() {
                return None;
            }
            format!("{who}: {}", facts.join(", "))
        }
        _ => return None,
    })
}

fn lock(event: &Event, verb: &str, who: &str, known: &Known) -> Option<String> {
    let why = |intent: &Option<String>| intent.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let ended: Vec<String> = event
        .images
        .iter()
        .filter(|image| image.table == Table::Lock && image.record.is_empty())
        .map(|image| known.lock(&image.key))
        .collect();
    match verb {
        "acquire" | "confirm" => {
            let granted = written::<LockRecord>(event)
                .into_iter()
                .find(|(_, lock)| lock.offer.is_none());
            if let Some((_, lock)) = granted {
                return Some(format!(
                    "{} locked {}{}",
                    lock.name,
                    paths(&lock.paths),
                    why(&lock.intent)
                ));
            }
            let (_, ticket) = written::<LockTicketRecord>(event).into_iter().next()?;
            Some(format!(
                "{} waits for {}{}",
                ticket.name,
                paths(&ticket.paths),
                why(&ticket.intent)
            ))
        }
        "renew" => {
            let (_, lock) = written::<LockRecord>(event).into_iter().next()?;
            Some(format!("{who} renewed {}", paths(&lock.paths)))
        }
        "release" | "revoke" if !ended.is_empty() => {
            let verb = if verb == "release" { "released" } else { "revoked" };
            Some(format!("{who} {verb} {}", ended.join(", ")))
        }
        "release" => Some(format!("{who} released a part of a lock")),
        "withdraw" => Some(format!("{who} no longer waits for a lock")),
        _ => None,
    }
}

fn task(event: &Event, verb: &str, who: &str) -> Option<String> {
    let mut tasks = written::<TaskRecord>(event);
    if matches!(verb, "claim" | "confirm") {
        // The others are those that the claim has passed over.
        tasks.retain(|(_, task)| task.session.is_some());
    }
    if verb == "create" && tasks.len() > 1 {
        return Some(format!("{who} added {} tasks", tasks.len()));
    }
    let Some((key, task)) = tasks.first() else {
        let waits = !written::<TaskTicketRecord>(event).is_empty();
        return waits.then(|| format!("{who} waits for a task"));
    };
    let named = format!("{key} {}", task.title);
    Some(match verb {
        "create" => format!("{who} added {named}"),
        "claim" | "confirm" => format!("{who} claimed {named}"),
        "start" => format!("{who} started {named}"),
        "progress" => {
            let percent = task.percent.map(|percent| format!("{percent} %"));
            let facts: Vec<String> = [percent, task.note.clone()].into_iter().flatten().collect();
            format!("{named}: {}", facts.join(", "))
        }
        "extend" => format!("{who} extended the claim of {named}"),
        "complete" => format!("{who} completed {named}"),
        "fail" => {
            let why = task.error.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
            format!("{who} failed {named}, now {}{why}", task.status.word())
        }
        "release" | "withdraw" => format!("{who} returned {named}"),
        "assign" if task.session.is_some() => {
            format!("{who} gave {named} to {}", task.name.as_deref().unwrap_or_default())
        }
        "assign" => format!("{who} gave {named} back to the queue"),
        "update" => format!("{who} changed {named}"),
        "cancel" => format!("{who} cancelled {named}"),
        "redrive" => format!("{who} queued {named} again"),
        _ => return None,
    })
}

fn board(event: &Event, verb: &str, who: &str) -> Option<String> {
    if verb == "read" {
        return Some(format!("{who} read new messages"));
    }
    let threads = written::<ThreadRecord>(event);
    let (key, thread) = threads.first()?;
    Some(match verb {
        "open" => format!("{who} opened {key} {}", thread.title),
        "post" => format!("{who} posted in {key} {}", thread.title),
        "update" => format!("{who} changed {key} {}: {}", thread.title, thread.status.word()),
        _ => return None,
    })
}

fn approval(event: &Event, verb: &str, who: &str) -> Option<String> {
    let approvals = written::<ApprovalRecord>(event);
    let (key, approval) = approvals.first()?;
    let named = format!("{key} {}: {}", approval.action_type, approval.description);
    Some(match verb {
        "request" => format!("{who} requested approval {named}"),
        "vote" => format!("{who} voted on {named}, now {}", approval.status.word()),
        "cancel" => format!("{who} cancelled {named}"),
        "consume" => format!("{who} used approval {named}"),
        _ => return None,
    })
}

fn audit(event: &Event, who: &str) -> Option<String> {
    let entries = written::<AuditRecord>(event);
    let (_, record) = entries.first()?;
    let entry = agentcoord::audit::Entry::decode(&record.entry).ok()?;
    Some(format!("{who} logged {}: {}", entry.decision_type, entry.context))
}

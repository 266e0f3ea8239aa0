//! Describes work that keeps running without finishing, is parked, or has left messages unread.

use std::collections::BTreeSet;

use agentcoord::core::task::ParkedTask;
use agentcoord::core::time::WallMs;
use agentcoord::flow::Schedule;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_system::quote::shell_quote;

use super::row::{IncidentRow, Topic};
use crate::clock::Stamp;
use crate::output::tags::name_tag;
use crate::output::text::{brief, brief_list, count};

/// How many of the things that parked tasks hold up are named.
const MAX_HELD_UP: usize = 5;
const MAX_NAMED_CHATS: usize = 5;

pub(super) fn describe_crashes(tags: &[String], worker: &str, reason: &str, crashes: &[WallMs]) -> IncidentRow {
    IncidentRow {
        id: format!("crashing:{}", tags[0]),
        label: "crashing",
        subject: brief(&Vec::from_iter(tags.iter().map(|tag| name_tag(tag)))),
        what: format!(
            "workers have crashed {} times, most recently {worker}: {reason}",
            crashes.len()
        ),
        since: crashes.first().copied().map(Stamp),
        advice: format!("check {worker}'s log, and whether it runs out of memory"),
        topic: Topic::Tags {
            tags: tags.to_vec(),
            task: None,
        },
    }
}

pub(super) fn describe_failing(tag: &str, since: WallMs, task: &str, reason: &str) -> IncidentRow {
    IncidentRow {
        id: format!("failing:{tag}"),
        label: "failing",
        subject: name_tag(tag).to_owned(),
        what: format!("no run succeeds: {reason}"),
        since: Some(Stamp(since)),
        advice: format!("fix what they fail on; `agentcoord tasks show {task}` has the latest error"),
        topic: Topic::Tags {
            tags: vec![tag.to_owned()],
            task: Some(task.to_owned()),
        },
    }
}

pub(super) fn describe_skipping(schedule: &Schedule, state: TaskState, since: WallMs) -> IncidentRow {
    let task = schedule.last_task.clone().unwrap_or_default();
    let cause = match state {
        TaskState::Waiting => "is waiting for a message",
        TaskState::Active => "is making no progress",
        _ => "is still unfinished, and has made no progress",
    };
    IncidentRow {
        id: format!("skipping:{}", schedule.name),
        label: "skipping",
        subject: schedule.name.clone(),
        what: format!("{} runs skipped, because {task} {cause}", schedule.skipped_runs),
        since: Some(Stamp(since)),
        advice: format!("see why with `agentcoord tasks show {task}`, or `agentcoord tasks cancel {task}`"),
        topic: Topic::Schedule { task },
    }
}

pub(super) fn describe_unread(chats: &[(String, u32)], since: WallMs) -> Option<IncidentRow> {
    let tasks = Vec::from_iter(chats.iter().rev().map(|(id, _)| id.clone()));
    let latest = tasks.first()?;
    let messages = count(
        chats.iter().map(|(_, unread)| u64::from(*unread)).sum::<u64>(),
        "message",
    );

    let (subject, what) = match &tasks[..] {
        [_] => (latest.clone(), format!("finished without reading {messages}")),
        _ => (
            count(tasks.len() as u64, "task"),
            format!(
                "finished without reading {messages}: {}",
                brief_list(&tasks, MAX_NAMED_CHATS)
            ),
        ),
    };
    Some(IncidentRow {
        id: "unread".to_owned(),
        label: "unread",
        subject,
        what,
        since: Some(Stamp(since)),
        advice: format!("`agentcoord tasks show {latest}` lists its messages; send them again if they still matter"),
        topic: Topic::UnreadMessages { tasks },
    })
}

pub(super) fn describe_parked(tasks: &[ParkedTask]) -> Option<IncidentRow> {
    let ParkedTask {
        id, tag, reason, since, ..
    } = tasks.first()?;

    let mut held_up = BTreeSet::new();
    for task in tasks {
        held_up.extend(task.group.iter().map(|name| format!("group {name}")));
        held_up.extend(task.parent.iter().map(|id| format!("parent {id}")));
        held_up.extend(task.successor.iter().map(|id| format!("successor {id}")));
    }
    let what = if held_up.is_empty() {
        reason.clone()
    } else {
        format!(
            "holding up {}: {reason}",
            brief_list(&Vec::from_iter(held_up), MAX_HELD_UP)
        )
    };

    let (subject, target) = match (tasks, tag) {
        ([_], _) => (id.clone(), id.clone()),
        (_, Some(tag)) => (count(tasks.len() as u64, "task"), format!("--tag {}", shell_quote(tag))),
        (_, None) => (count(tasks.len() as u64, "task"), id.clone()),
    };
    Some(IncidentRow {
        id: format!("parked:{}", tag.as_deref().unwrap_or_default()),
        label: "parked",
        subject,
        what,
        since: Some(Stamp(*since)),
        advice: format!(
            "fix the code, then `agentcoord tasks retry {target}`; `agentcoord tasks cancel {id}` runs the cleanup instead"
        ),
        topic: Topic::Tags {
            tags: Vec::from_iter(tag.clone()),
            task: Some(id.clone()),
        },
    })
}

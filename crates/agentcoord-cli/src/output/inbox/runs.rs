//! Describes work that keeps running without finishing.

use agentcoord::core::time::WallMs;
use agentcoord::flow::Schedule;
use agentcoord::monitoring::task_state::TaskState;

use super::row::{IncidentRow, Topic};
use crate::clock::Stamp;
use crate::output::tags::name_tag;
use crate::output::text::brief;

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

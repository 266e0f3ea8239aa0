//! Says what's wrong, since when, and what to do about it.

use std::collections::{HashMap, HashSet};

use agentcoord::monitoring::attention::{FailureGroup, Incident, NeedKind};
use agentcoord_system::quote::shell_quote;
use serde::Serialize;

use super::backend::{
    describe_data_loss, describe_eviction, describe_full_disk, describe_full_redis, describe_locked_database,
    describe_refusal,
};
use super::overdue::{describe_schedule, describe_tasks, describe_unserved};
use super::row::{IncidentRow, Topic};
use super::runs::{describe_crashes, describe_failing, describe_parked, describe_skipping, describe_unread};
use crate::clock::Stamp;
use crate::output::needs::NeedView;
use crate::output::text::{brief_list, count};

/// Any more agents that are hung in the same way share a row.
const MAX_SEPARATE_AGENTS: usize = 3;

/// An [`Incident`] in JSON. It has the fields that every need has.
#[derive(Clone, Debug, Serialize)]
pub struct IncidentView {
    pub id: String,
    kind: &'static str,
    what: String,
    agent: Option<String>,
    /// If nothing has recorded when it began, this is when it was noticed.
    since: Stamp,
    expires_at: Option<Stamp>,
    /// The tasks that have unread messages.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tasks: Vec<String>,
}

impl IncidentRow {
    fn for_need(need: &NeedView, step: Option<&String>) -> Self {
        Self {
            id: need.id.clone(),
            label: need.label(),
            subject: need.id.clone(),
            what: with_step(step, &need.description),
            since: Some(need.since),
            advice: advise(need),
            topic: Topic::One(Box::new(need.clone())),
        }
    }
}

fn with_step(step: Option<&String>, text: &str) -> String {
    match step {
        // An error from Rust already names its step.
        Some(step) if !text.contains(&format!("`{step}`")) => format!("in `{step}`: {text}"),
        _ => text.to_owned(),
    }
}

fn advise(need: &NeedView) -> String {
    let id = shell_quote(&need.id);
    match (need.kind, need.hung_tasks.first()) {
        (_, Some(task)) => format!("agentcoord tasks release {task}, or restart the worker"),
        (NeedKind::Stuck, _) => {
            format!("agentcoord agents tell {id} TEXT, agents leave {id}, or agents evict {id} --kill -m WHY")
        }
        (NeedKind::Silent, _) => format!("agentcoord agents evict {id} --kill -m WHY, then restart it"),
        (NeedKind::BlockingTask, _) => format!("agentcoord tasks retry {id}, or cancel the tasks that depend on it"),
        (NeedKind::OrphanedTask, _) => {
            format!("agentcoord tasks retry {id} to run it without the deleted task, or tasks cancel {id}")
        }
        _ => format!("agentcoord tasks retry {id}, or tasks cancel {id}"),
    }
}

pub(super) fn describe(incident: &Incident) -> Option<(IncidentRow, IncidentView)> {
    let (kind, agent, row) = match incident {
        Incident::RedisFull => ("redis_full", None, describe_full_redis()),
        Incident::RedisEvicts => ("redis_evicts", None, describe_eviction()),
        Incident::NoWorker(tasks) => (
            "no_worker",
            Some(tasks.vacancy.worker.clone()),
            describe_unserved(tasks),
        ),
        Incident::OverdueTasks(tasks) => describe_tasks(tasks),
        Incident::OverdueSchedule(schedule) => ("overdue_schedule", None, describe_schedule(schedule)),
        Incident::RedisRefusesWrites(code) => ("redis_refuses_writes", None, describe_refusal(code)),
        Incident::DiskFull(directory) => ("disk_full", None, describe_full_disk(directory)),
        Incident::DatabaseLocked(reason) => ("database_locked", None, describe_locked_database(reason)),
        Incident::DataLost { reason, since, .. } => ("data_lost", None, describe_data_loss(reason, *since)),
        Incident::CrashLoop {
            tags,
            worker,
            reason,
            crashes,
            ..
        } => (
            "crash_loop",
            Some(worker.clone()),
            describe_crashes(tags, worker, reason, crashes),
        ),
        Incident::FailingTag {
            tag,
            since,
            task,
            reason,
            ..
        } => ("failing_tag", None, describe_failing(tag, *since, task, reason)),
        Incident::SkippingSchedule {
            schedule, state, since, ..
        } => ("skipping_schedule", None, describe_skipping(schedule, *state, *since)),
        Incident::ParkedTasks(tasks) => ("parked_tasks", None, describe_parked(tasks)?),
        Incident::UnreadMessages { tasks, since, .. } => ("unread_messages", None, describe_unread(tasks, *since)?),
        _ => return None,
    };
    let view = IncidentView {
        id: row.id.clone(),
        kind,
        what: format!("{}: {}", row.subject, row.what),
        agent,
        since: row.since.unwrap_or_else(Stamp::now),
        expires_at: None,
        tasks: match &row.topic {
            Topic::UnreadMessages { tasks } => tasks.clone(),
            _ => Vec::new(),
        },
    };
    Some((row, view))
}

pub(super) fn list_hung_agents(needs: &[NeedView]) -> Vec<IncidentRow> {
    let mut rows = Vec::new();
    for (kind, symptom) in [(NeedKind::Silent, "no heartbeat"), (NeedKind::Stuck, "no progress")] {
        let hung: Vec<&NeedView> = needs.iter().filter(|need| need.kind == kind).collect();
        if hung.len() <= MAX_SEPARATE_AGENTS {
            rows.extend(
                hung.into_iter()
                    .map(|need| IncidentRow::for_need(need, need.step.as_ref())),
            );
            continue;
        }

        let names: Vec<&str> = hung.iter().map(|need| need.id.as_str()).collect();
        let step = hung[0]
            .step
            .as_ref()
            .filter(|_| hung.iter().all(|need| need.step == hung[0].step));
        rows.push(IncidentRow {
            id: format!("agents:{}", hung[0].label()),
            label: hung[0].label(),
            subject: count(hung.len() as u64, "agent"),
            what: with_step(step, &format!("{symptom}: {}", brief_list(&names, MAX_SEPARATE_AGENTS))),
            since: hung.iter().map(|need| need.since).min(),
            advice: "agentcoord hung lists them, and says what to do".to_owned(),
            topic: Topic::Agents,
        });
    }
    rows
}

/// Gives each cause that several tasks share one row, and any other failed or blocking task its own.
pub(super) fn list_failures(needs: &[NeedView], groups: &[FailureGroup]) -> Vec<IncidentRow> {
    let mut group_of = HashMap::new();
    for group in groups {
        group_of.extend(group.tasks.iter().map(|(id, _)| (id.as_str(), group)));
    }

    let mut singles = Vec::new();
    let mut blocked: HashMap<&str, HashSet<&str>> = HashMap::new();
    let is_task = |need: &&NeedView| {
        matches!(
            need.kind,
            NeedKind::FailedTask | NeedKind::BlockingTask | NeedKind::OrphanedTask
        )
    };
    for need in needs.iter().filter(is_task) {
        match group_of.get(need.id.as_str()) {
            Some(group) if group.tasks.len() > 1 => {
                blocked
                    .entry(&group.cause)
                    .or_default()
                    .extend(need.blocks.iter().map(|task| task.id.as_str()));
            }
            group => singles.push(IncidentRow::for_need(
                need,
                group.and_then(|group| group.site.step.as_ref()),
            )),
        }
    }

    let shared = groups.iter().filter(|group| group.tasks.len() > 1);
    let describe =
        |group: &FailureGroup| describe_group(group, blocked.get(group.cause.as_str()).map_or(0, HashSet::len));
    shared.map(describe).chain(singles).collect()
}

fn describe_group(group: &FailureGroup, blocked: usize) -> IncidentRow {
    let mut what = with_step(group.site.step.as_ref(), &group.error);
    if let Some(tag) = &group.tag {
        what = format!("[{tag}] {what}");
    }
    if blocked > 0 {
        what += &format!("; they block {}", count(blocked as u64, "other task"));
    }
    IncidentRow {
        id: format!("failures:{}", group.cause),
        label: "failed",
        subject: count(group.tasks.len() as u64, "task"),
        what,
        since: group.tasks.last().map(|(_, at)| Stamp(*at)),
        advice: format!("agentcoord tasks retry --like {}", group.tasks[0].0),
        topic: Topic::Failures(group.clone()),
    }
}

//! The report's JSON. Every field is always present, and every list is complete.

use agentcoord::core::principal::Principal;
use agentcoord_history::report::{
    AgentTime, Collision, CollisionKind, FailureKind, LandedBranch, Report, ReportedFailure, TaskName, WaitCause,
};
use agentcoord_views::output::Stamp;
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct ReportJson<'a> {
    since: Stamp,
    until: Stamp,
    complete_since: Option<Stamp>,
    finished: Vec<FinishedJson<'a>>,
    landed: Vec<LandedJson<'a>>,
    failures: Vec<FailureJson<'a>>,
    collisions: Vec<CollisionJson<'a>>,
    agents: Vec<AgentJson<'a>>,
    contested_files: Vec<FileJson<'a>>,
    backend_switches: Vec<SwitchJson<'a>>,
}

impl<'a> ReportJson<'a> {
    pub(super) fn new(report: &'a Report) -> Self {
        let finished = report.finished.iter().map(|task| FinishedJson {
            at: Stamp(task.at),
            by: task.who.as_deref(),
            id: &task.id,
            title: &task.title,
            duration_ms: task.millis,
        });
        let files = report.contested_files.iter().map(|file| FileJson {
            path: &file.path,
            refusals: file.refusals,
            waits: file.waits,
            conflicts: file.conflicts,
        });
        let switches = report.switches.iter().map(|switch| SwitchJson {
            at: Stamp(switch.at),
            to: switch.to.map(|backend| backend.word()),
            reason: &switch.reason,
        });

        Self {
            since: Stamp(report.since),
            until: Stamp(report.until),
            complete_since: report.complete_since.map(Stamp),
            finished: finished.collect(),
            landed: report.landed.iter().map(LandedJson::new).collect(),
            failures: report.failures.iter().map(FailureJson::new).collect(),
            collisions: report.collisions.iter().map(CollisionJson::new).collect(),
            agents: report.agents.iter().map(AgentJson::new).collect(),
            contested_files: files.collect(),
            backend_switches: switches.collect(),
        }
    }
}

#[derive(Serialize)]
struct FinishedJson<'a> {
    at: Stamp,
    by: Option<&'a str>,
    id: &'a str,
    title: &'a str,
    duration_ms: Option<u64>,
}

#[derive(Serialize)]
struct TaskJson<'a> {
    id: &'a str,
    title: Option<&'a str>,
}

impl<'a> TaskJson<'a> {
    fn new(task: &'a TaskName) -> Self {
        Self {
            id: &task.id,
            title: task.title.as_deref(),
        }
    }
}

#[derive(Serialize)]
struct LandedJson<'a> {
    at: Stamp,
    by: &'a str,
    branch: &'a str,
    target: &'a str,
    commit: &'a str,
    task: Option<TaskJson<'a>>,
}

impl<'a> LandedJson<'a> {
    fn new(landed: &'a LandedBranch) -> Self {
        Self {
            at: Stamp(landed.at),
            by: &landed.who,
            branch: &landed.branch,
            target: &landed.target,
            commit: &landed.commit,
            task: landed.task.as_ref().map(TaskJson::new),
        }
    }
}

#[derive(Serialize)]
struct FailureJson<'a> {
    at: Stamp,
    by: Option<&'a str>,
    kind: &'static str,
    task: Option<TaskJson<'a>>,
    branch: Option<&'a str>,
    reason: Option<&'a String>,
    paths: &'a [String],
    succeeded_later: bool,
}

impl<'a> FailureJson<'a> {
    fn new(failure: &'a ReportedFailure) -> Self {
        let (kind, reason, paths): (_, _, &[String]) = match &failure.kind {
            FailureKind::Attempt { reason, will_retry } if *will_retry => ("attempt_failed", Some(reason), &[]),
            FailureKind::Attempt { reason, .. } => ("task_failed", Some(reason), &[]),
            FailureKind::Cancelled(reason) => ("task_cancelled", Some(reason), &[]),
            FailureKind::Conflict(paths) => ("conflict", None, paths),
            FailureKind::Check(reason) => ("check_failed", Some(reason), &[]),
            FailureKind::LandingError(reason) => ("landing_failed", Some(reason), &[]),
            FailureKind::Interrupted => ("landing_interrupted", None, &[]),
        };

        Self {
            at: Stamp(failure.at),
            by: failure.who.as_deref(),
            kind,
            task: failure.task.as_ref().map(TaskJson::new),
            branch: failure.branch.as_deref(),
            reason,
            paths,
            succeeded_later: failure.succeeded_later,
        }
    }
}

#[derive(Serialize)]
struct CollisionJson<'a> {
    at: Stamp,
    by: &'a str,
    kind: &'static str,
    paths: &'a [String],
    holder: Option<&'a str>,
    command: Option<&'a str>,
    attempts: Option<u32>,
    duration_ms: Option<u64>,
}

impl<'a> CollisionJson<'a> {
    fn new(collision: &'a Collision) -> Self {
        let common = |kind| Self {
            at: Stamp(collision.at),
            by: &collision.who,
            kind,
            paths: &collision.paths,
            holder: None,
            command: None,
            attempts: None,
            duration_ms: None,
        };

        match &collision.kind {
            CollisionKind::Refused {
                holder,
                command,
                attempts,
            } => Self {
                holder: Some(holder),
                command: command.as_deref(),
                attempts: Some(*attempts),
                ..common("refused")
            },
            CollisionKind::Waited { millis } => Self {
                duration_ms: Some(*millis),
                ..common("waited")
            },
        }
    }
}

#[derive(Serialize)]
struct AgentJson<'a> {
    name: &'a str,
    working_ms: u64,
    waiting_ms: u64,
    waiting_for: WaitsJson,
}

#[derive(Serialize)]
struct WaitsJson {
    prompt_ms: u64,
    landing_ms: u64,
    build_slot_ms: u64,
    lock_ms: u64,
    approval_ms: u64,
    task_ms: u64,
}

impl<'a> AgentJson<'a> {
    fn new(time: &'a AgentTime) -> Self {
        let waited = |cause| time.waits.get(&cause).copied().unwrap_or_default();

        Self {
            name: Principal::parse_agent(&time.who).unwrap_or(&time.who),
            working_ms: time.working,
            waiting_ms: time.waiting(),
            waiting_for: WaitsJson {
                prompt_ms: waited(WaitCause::Prompt),
                landing_ms: waited(WaitCause::Landing),
                build_slot_ms: waited(WaitCause::BuildSlot),
                lock_ms: waited(WaitCause::Lock),
                approval_ms: waited(WaitCause::Approval),
                task_ms: waited(WaitCause::Task),
            },
        }
    }
}

#[derive(Serialize)]
struct FileJson<'a> {
    path: &'a str,
    refusals: u32,
    waits: u32,
    conflicts: u32,
}

#[derive(Serialize)]
struct SwitchJson<'a> {
    at: Stamp,
    to: Option<&'static str>,
    reason: &'a str,
}

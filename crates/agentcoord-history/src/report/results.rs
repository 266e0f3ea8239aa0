//! What got done: the tasks that finished and the branches that landed.

use std::collections::HashMap;

use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::LandingResult;

use crate::timeline::{SpanKind, TaskResult, Timeline};

/// Identifies a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskName {
    /// Its short ID.
    pub id: String,
    /// Its title, unless nothing in the range mentions it.
    pub title: Option<String>,
}

/// A task that was completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinishedTask {
    /// When it was completed.
    pub at: WallMs,
    /// Its short ID.
    pub id: String,
    /// Its title.
    pub title: String,
    /// The agent that completed it.
    pub who: Option<String>,
    /// The time from its last claim to its completion, or `None` if the claim is too far back.
    pub millis: Option<u64>,
}

/// A branch that reached its target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LandedBranch {
    /// When it landed.
    pub at: WallMs,
    /// The agent or person that landed it.
    pub who: String,
    /// The branch's name.
    pub branch: String,
    /// The branch that it landed on.
    pub target: String,
    /// Its last commit on the target.
    pub commit: String,
    /// The task that it was for.
    pub task: Option<TaskName>,
}

/// The titles of a timeline's tasks, by ID. A landing only records its task's ID.
pub(super) struct Titles<'a>(HashMap<&'a str, &'a str>);

impl<'a> Titles<'a> {
    pub(super) fn new(timeline: &'a Timeline) -> Self {
        let claimed = timeline.spans().filter_map(|(_, span)| match &span.kind {
            SpanKind::Task { id, title, .. } => Some((id.as_str(), title.as_str())),
            _ => None,
        });
        let ended = timeline
            .tasks
            .iter()
            .map(|task| (task.id.as_str(), task.title.as_str()));

        Self(claimed.chain(ended).collect())
    }

    pub(super) fn name(&self, id: &str) -> TaskName {
        TaskName {
            id: id.to_owned(),
            title: self.0.get(id).map(|&title| title.to_owned()),
        }
    }
}

pub(super) fn list_finished(timeline: &Timeline) -> Vec<FinishedTask> {
    timeline
        .tasks
        .iter()
        .filter(|task| task.result == TaskResult::Completed)
        .map(|task| FinishedTask {
            at: task.at,
            id: task.id.clone(),
            title: task.title.clone(),
            who: task.who.clone(),
            millis: task.claimed_at.map(|claimed_at| task.at.saturating_sub(claimed_at)),
        })
        .collect()
}

pub(super) fn list_landed(timeline: &Timeline, titles: &Titles<'_>) -> Vec<LandedBranch> {
    let mut landed = Vec::new();

    for (who, span) in timeline.spans() {
        if let SpanKind::Landing {
            landing,
            result: Some(LandingResult::Landed { commit }),
        } = &span.kind
        {
            landed.push(LandedBranch {
                at: span.end,
                who: who.to_owned(),
                branch: landing.branch.clone(),
                target: landing.target.clone(),
                commit: commit.clone(),
                task: landing.task.as_deref().map(|id| titles.name(id)),
            });
        }
    }

    landed.sort_by_key(|branch| branch.at);
    landed
}

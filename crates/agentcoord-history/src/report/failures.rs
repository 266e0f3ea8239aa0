//! What went wrong, and whether it was put right later.

use std::collections::{HashMap, HashSet};

use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::LandingResult;

use super::results::{TaskName, Titles};
use crate::timeline::{Span, SpanKind, TaskOutcome, TaskResult, Timeline};

/// A task, landing or check that didn't succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedFailure {
    /// When it happened.
    pub at: WallMs,
    /// The agent or person that it happened to. A task that's cancelled before its first claim has none.
    pub who: Option<String>,
    /// What happened.
    pub kind: FailureKind,
    /// The task that it belongs to.
    pub task: Option<TaskName>,
    /// The branch, if it was a landing.
    pub branch: Option<String>,
    /// Whether its task was completed or its branch landed later on. A check that belongs to neither has succeeded if
    /// the same agent has passed one since.
    pub succeeded_later: bool,
    /// The short ID of the dropped task that its task is a cancelled copy of.
    pub stands_in_for: Option<String>,
}

/// The ways in which work can fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// An attempt at a task failed, or its agent was lost.
    Attempt {
        /// Why it failed.
        reason: String,
        /// Whether the task went back to the queue.
        will_retry: bool,
    },
    /// A task was cancelled, for this reason.
    Cancelled(String),
    /// A branch conflicted with its target in these files.
    Conflict(Vec<String>),
    /// The project's check failed, for this reason.
    Check(String),
    /// A landing stopped with this error.
    LandingError(String),
    /// A landing's process exited without a result.
    Interrupted,
}

/// What a later success has to be about in order to make up for a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Subject<'a> {
    /// A task, by its ID.
    Task(&'a str),
    /// A branch.
    Branch(&'a str),
    /// The checks that an agent runs for itself.
    ChecksBy(&'a str),
}

impl ReportedFailure {
    /// Returns the work that has failed.
    #[must_use]
    pub fn subject(&self) -> Option<Subject<'_>> {
        // Agents reuse branch names, so the task comes first.
        match (&self.task, &self.branch) {
            (Some(task), _) => Some(Subject::Task(&task.id)),
            (None, Some(branch)) => Some(Subject::Branch(branch)),
            (None, None) => self.who.as_deref().map(Subject::ChecksBy),
        }
    }
}

/// Lists the failures of tasks, landings and checks, oldest first.
pub(super) fn list(timeline: &Timeline, titles: &Titles<'_>) -> Vec<ReportedFailure> {
    let span_failures: Vec<_> = timeline
        .spans()
        .filter_map(|(who, span)| from_span(who, span, titles))
        .collect();

    // If the agent has left by the time its landing fails, the task is retried. That's still only one failure.
    let failed_delegations = find_failed_delegations(timeline, &span_failures);
    let is_repeat = |task: &TaskOutcome| {
        matches!(task.result, TaskResult::Failed { will_retry: true, .. })
            && failed_delegations.contains(&(task.id.as_str(), task.at))
    };
    let task_outcomes = timeline.tasks.iter().filter(|task| !is_repeat(task));
    let task_failures = task_outcomes.filter_map(|task| from_task(task, titles));
    let mut failures: Vec<_> = task_failures.chain(span_failures).collect();

    let successes = find_latest_successes(timeline);
    for failure in &mut failures {
        let latest = failure.subject().and_then(|subject| successes.get(&subject).copied());
        failure.succeeded_later = latest.is_some_and(|succeeded_at| succeeded_at >= failure.at);
    }

    failures.sort_by_key(|failure| failure.at);
    failures
}

/// Finds the delegations during which the task's landing failed, and returns the task and the end of each.
fn find_failed_delegations<'a>(timeline: &'a Timeline, failures: &[ReportedFailure]) -> HashSet<(&'a str, WallMs)> {
    let mut times: HashMap<&str, Vec<WallMs>> = HashMap::new();
    for failure in failures {
        if let Some(task) = &failure.task {
            times.entry(&task.id).or_default().push(failure.at);
        }
    }

    let failed = timeline.delegations.iter().filter(|held| {
        let mut times = times.get(held.task.as_str()).into_iter().flatten();
        times.any(|at| (held.start..=held.end).contains(at))
    });
    failed.map(|held| (held.task.as_str(), held.end)).collect()
}

fn from_task(task: &TaskOutcome, titles: &Titles<'_>) -> Option<ReportedFailure> {
    let (kind, stands_in_for) = match task.result.clone() {
        TaskResult::Completed => return None,
        TaskResult::Failed { reason, will_retry } => (FailureKind::Attempt { reason, will_retry }, None),
        TaskResult::Cancelled { reason, stands_in_for } => (FailureKind::Cancelled(reason), stands_in_for),
    };

    Some(ReportedFailure {
        stands_in_for,
        at: task.at,
        who: task.who.clone(),
        kind,
        task: Some(titles.name(&task.id)),
        branch: None,
        succeeded_later: false,
    })
}

fn from_span(who: &str, span: &Span, titles: &Titles<'_>) -> Option<ReportedFailure> {
    let (kind, landing) = match &span.kind {
        SpanKind::Check { failure } => (FailureKind::Check(failure.clone()?), None),
        SpanKind::Landing { landing, result } if !span.is_open => {
            let kind = match result.clone() {
                Some(LandingResult::Landed { .. } | LandingResult::Withdrawn { .. }) => return None,
                Some(LandingResult::Conflict { paths }) => FailureKind::Conflict(paths),
                Some(LandingResult::CheckFailed { reason }) => FailureKind::Check(reason),
                Some(LandingResult::Error { reason }) => FailureKind::LandingError(reason),
                None => FailureKind::Interrupted,
            };
            (kind, Some(landing))
        }
        _ => return None,
    };

    Some(ReportedFailure {
        stands_in_for: None,
        at: span.end,
        who: Some(who.to_owned()),
        kind,
        task: landing.and_then(|landing| Some(titles.name(landing.task.as_deref()?))),
        branch: landing.map(|landing| landing.branch.clone()),
        succeeded_later: false,
    })
}

/// Finds when each subject last succeeded. A branch that lands has passed its check, so it counts for that too.
fn find_latest_successes(timeline: &Timeline) -> HashMap<Subject<'_>, WallMs> {
    let mut successes = HashMap::new();
    let mut note = |subject, at: WallMs| {
        let latest = successes.entry(subject).or_insert(at);
        *latest = at.max(*latest);
    };

    for task in timeline
        .tasks
        .iter()
        .filter(|task| task.result == TaskResult::Completed)
    {
        note(Subject::Task(&task.id), task.at);
    }

    for (who, span) in timeline.spans() {
        match &span.kind {
            SpanKind::Check { failure: None } => note(Subject::ChecksBy(who), span.end),
            SpanKind::Landing {
                landing,
                result: Some(LandingResult::Landed { .. }),
            } => {
                note(Subject::ChecksBy(who), span.end);
                note(Subject::Branch(&landing.branch), span.end);
                if let Some(task) = &landing.task {
                    note(Subject::Task(task), span.end);
                }
            }
            _ => {}
        }
    }
    successes
}

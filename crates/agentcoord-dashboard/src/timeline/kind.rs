//! Sorts spans into the kinds that the legend explains, and into the tracks of a lane.

use agentcoord::monitoring::outcome::LandingResult;
use agentcoord_history::{SpanKind, TaskResult, Wait};

/// How a span is drawn. The kinds are ordered by how much they matter, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Busy,
    Task,
    /// An attempt at a task failed, but it has more.
    Retried,
    Build,
    Wait,
    Queued,
    Landed,
    Refused,
    /// A task failed, or a landing ran into an error.
    Failed,
    Conflict,
    FailedCheck,
}

impl Kind {
    pub(crate) const LEGEND: [Self; 11] = [
        Self::Task,
        Self::Retried,
        Self::Failed,
        Self::Busy,
        Self::Build,
        Self::Wait,
        Self::Refused,
        Self::Queued,
        Self::Landed,
        Self::Conflict,
        Self::FailedCheck,
    ];

    pub(super) fn from_span(span: &SpanKind) -> Self {
        match span {
            SpanKind::Task { result, .. } => match result {
                Some(TaskResult::Failed { will_retry: true, .. }) => Self::Retried,
                Some(TaskResult::Failed { .. }) => Self::Failed,
                _ => Self::Task,
            },
            SpanKind::Active | SpanKind::Lock(_) | SpanKind::Fix(_) => Self::Busy,
            SpanKind::Idle | SpanKind::Wait(_) => Self::Wait,
            SpanKind::Blocked { .. } => Self::Refused,
            SpanKind::Build(_) | SpanKind::Check { failure: None } => Self::Build,
            SpanKind::Check { failure: Some(_) } => Self::FailedCheck,
            SpanKind::Landing { result, .. } => result.as_ref().map_or(Self::Queued, Self::from_landing),
        }
    }

    pub(crate) fn from_landing(result: &LandingResult) -> Self {
        match result {
            LandingResult::Landed { .. } => Self::Landed,
            LandingResult::Conflict { .. } => Self::Conflict,
            LandingResult::CheckFailed { .. } => Self::FailedCheck,
            LandingResult::Error { .. } => Self::Failed,
            LandingResult::Withdrawn { .. } => Self::Queued,
        }
    }

    /// Its entry in the legend, where "Task" alone wouldn't say how it differs from "Working".
    pub(crate) fn legend(self) -> &'static str {
        match self {
            Self::Task => "Holds a task",
            kind => kind.name(),
        }
    }

    /// Its name, from which its CSS class is derived.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Busy => "Working",
            Self::Task => "Task",
            Self::Retried => "Retried attempt",
            Self::Build => "Build",
            Self::Wait => "Wait",
            Self::Queued => "Queued",
            Self::Landed => "Landed",
            Self::Refused => "Refused",
            Self::Failed => "Failed",
            Self::Conflict => "Conflict",
            Self::FailedCheck => "Failed check",
        }
    }

    /// What to call its spans when counting them.
    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Busy => "work period",
            Self::Task => "task",
            Self::Retried => "retried attempt",
            Self::Build => "build",
            Self::Wait => "wait",
            Self::Queued => "unfinished landing",
            Self::Landed => "landing",
            Self::Refused => "refusal",
            Self::Failed => "failure",
            Self::Conflict => "conflict",
            Self::FailedCheck => "failed check",
        }
    }
}

/// A band of a lane. Spans in different tracks usually overlap, such as a build during a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Track {
    Tasks,
    Busy,
    /// Builds, waits and refusals.
    Steps,
    Landings,
}

impl Track {
    /// From top to bottom.
    pub(super) const ALL: [Self; 4] = [Self::Tasks, Self::Busy, Self::Steps, Self::Landings];

    /// Returns `None` for idle time, which is left blank.
    pub(super) fn from_span(span: &SpanKind) -> Option<Self> {
        match span {
            // A landing's own bar covers the wait for it.
            SpanKind::Idle | SpanKind::Wait(Wait::Landing(_)) => None,
            SpanKind::Task { .. } => Some(Self::Tasks),
            SpanKind::Active | SpanKind::Lock(_) => Some(Self::Busy),
            SpanKind::Wait(_) | SpanKind::Blocked { .. } | SpanKind::Build(_) | SpanKind::Check { .. } => {
                Some(Self::Steps)
            }
            // A fix fills the gap between two landings.
            SpanKind::Landing { .. } | SpanKind::Fix(_) => Some(Self::Landings),
        }
    }

    /// How many overlapping spans are drawn apart. An agent can work on one task while others wait to land.
    pub(super) fn max_rows(self) -> usize {
        match self {
            Self::Busy => 1,
            Self::Steps | Self::Landings => 2,
            Self::Tasks => 3,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Tasks => "tasks",
            Self::Busy => "busy",
            Self::Steps => "steps",
            Self::Landings => "landings",
        }
    }
}

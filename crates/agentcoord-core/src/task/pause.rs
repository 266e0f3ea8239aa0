//! Pausing and resuming tasks.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::facts::flow::{group_tag, parse_group_tag};
use super::group::check_group_name;
use crate::error::Result;
use crate::op::Verb;
use crate::table::index::ANY_TAG;
use crate::time::WallMs;
use crate::{check, limits};

/// Which tasks a pause applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TaskScope {
    /// Every task.
    All,
    /// The tasks with this tag.
    Tag(String),
    /// The tasks in this group.
    Group(String),
}

impl TaskScope {
    /// Selects the tasks with a tag.
    #[must_use]
    pub fn tag(tag: impl Into<String>) -> Self {
        Self::Tag(tag.into())
    }

    /// Selects the tasks in a group.
    #[must_use]
    pub fn group(name: impl Into<String>) -> Self {
        Self::Group(name.into())
    }

    /// Returns the tag that the queue lists these tasks under, or `Invalid` for a bad name.
    #[doc(hidden)]
    pub fn to_tag(&self) -> Result<String> {
        match self {
            Self::All => Ok(ANY_TAG.to_owned()),
            Self::Tag(tag) => check::name("tag", tag).map(|()| tag.clone()),
            Self::Group(name) => check_group_name(name).map(|()| group_tag(name)),
        }
    }

    pub(crate) fn from_tag(tag: &str) -> Self {
        match parse_group_tag(tag) {
            Some(name) => Self::group(name),
            None if tag == ANY_TAG => Self::All,
            None => Self::tag(tag),
        }
    }
}

impl fmt::Display for TaskScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all tasks"),
            Self::Tag(tag) => write!(f, "tasks tagged {tag}"),
            Self::Group(name) => write!(f, "tasks in group {name}"),
        }
    }
}

/// A pause that's in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pause {
    pub(crate) tag: String,
    /// Who paused the tasks, as `human:NAME` or `agent:NAME`.
    pub by: String,
    /// Why they did.
    pub reason: Option<String>,
    /// When the pause began.
    pub since: WallMs,
}

impl Pause {
    /// The folder that has them all.
    pub(crate) const FOLDER: &str = "tag";

    pub(crate) fn name(tag: &str) -> String {
        format!("{}/{tag}", Self::FOLDER)
    }

    /// Returns which tasks are paused.
    #[must_use]
    pub fn scope(&self) -> TaskScope {
        TaskScope::from_tag(&self.tag)
    }

    /// Returns whether it applies to a task.
    #[must_use]
    #[doc(hidden)]
    pub fn applies_to(&self, task: &super::TaskRecord) -> bool {
        self.tag == ANY_TAG || task.is_selected_by(&self.tag)
    }
}

/// Keeps tasks from starting until they're resumed.
///
/// # Behavior
/// - `a_pause_lets_running_tasks_finish_and_starts_no_others`, and uses none of their attempts.
/// - `claims_get_past_a_paused_backlog`, which is moved aside in batches.
/// - `pausing_again_only_updates_the_reason`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseTasks {
    pub(crate) tag: String,
    pub(crate) reason: Option<String>,
}

impl PauseTasks {
    /// Creates the request, or returns `Invalid` for a bad name.
    pub fn new(scope: &TaskScope, reason: Option<String>) -> Result<Self> {
        scope.to_tag().map(|tag| Self { tag, reason })
    }
}

impl Verb for PauseTasks {
    const NAME: &'static str = "task/pause";
    type Reply = Swept;

    fn validate(&self) -> Result<()> {
        check::nonblank_text_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// Ends a pause, and returns its tasks to their places in the queue.
///
/// # Behavior
/// - `resuming_keeps_the_order`.
/// - `a_task_waits_for_all_of_its_pauses`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeTasks {
    pub(crate) tag: String,
}

impl ResumeTasks {
    /// Creates the request, or returns `Invalid` for a bad name.
    pub fn new(scope: &TaskScope) -> Result<Self> {
        scope.to_tag().map(|tag| Self { tag })
    }
}

impl Verb for ResumeTasks {
    const NAME: &'static str = "task/resume";
    type Reply = Swept;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// Moves the next batch of tasks that have been paused or resumed.
///
/// Any transaction would, but this lets the caller see it through.
///
/// # Behavior
/// - `resuming_keeps_the_order`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepTasks {
    pub(crate) tag: String,
}

impl SweepTasks {
    /// Creates the request, or returns `Invalid` for a bad name.
    pub fn new(scope: &TaskScope) -> Result<Self> {
        scope.to_tag().map(|tag| Self { tag })
    }
}

impl Verb for SweepTasks {
    const NAME: &'static str = "task/sweep";
    type Reply = Swept;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of a [`PauseTasks`], a [`ResumeTasks`] or a [`SweepTasks`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Swept {
    /// Whether the request began or ended a pause.
    pub has_changed: bool,
    /// Whether there are more tasks to move.
    pub has_more: bool,
}

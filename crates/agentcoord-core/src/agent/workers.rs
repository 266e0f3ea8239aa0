//! Which tasks each process takes, and which tasks have lost the process that took them.

use serde::{Deserialize, Serialize};

use crate::ids::Id;
pub use crate::table::index::ANY_TAG;
use crate::task::TaskRecord;
use crate::task::facts::cleanup::CLEANUP_CAPABILITY;
use crate::time::WallMs;

/// The tags that a live session has claimed tasks by.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct WorkerRecord {
    pub(crate) tags: Vec<String>,
    pub(crate) is_service: bool,
}

/// The last worker with some tag that has closed its session.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LastWorker {
    pub name: String,
    pub host: String,
    pub exited_at: WallMs,
    /// See [`LiveWorker::is_service`].
    pub is_service: bool,
}

/// The kinds of agents that a workspace has ever had, which say who's expected to take a task.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Workforce {
    /// See [`LiveWorker::is_service`].
    pub has_had_service: bool,
    /// Such as a coding agent.
    pub has_had_shell_agent: bool,
}

/// A live process that claims tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveWorker {
    /// Its session.
    pub session: Id,
    /// Its agent's name.
    pub name: String,
    /// The tags that it claims tasks by, which may include [`ANY_TAG`].
    pub tags: Vec<String>,
    /// Its capabilities.
    pub capabilities: Vec<String>,
    /// Whether it waits for tasks until it's told to stop, as opposed to stopping by itself like a nightly batch.
    pub is_service: bool,
}

impl LiveWorker {
    /// Returns whether it would claim a task with these tags and requirements.
    #[must_use]
    pub fn takes(&self, tags: &[String], requires: &[String]) -> bool {
        can_claim(&self.tags, &self.capabilities, tags, requires)
    }

    /// Returns whether it would claim this task.
    #[must_use]
    pub fn takes_task(&self, task: &TaskRecord) -> bool {
        let names_a_tag = self.tags.iter().any(|tag| task.tags.contains(tag));
        self.takes(&task.tags, &task.requires) && (names_a_tag || !task.needs_tag())
    }
}

/// Returns whether a claim with these tags and capabilities may take a task that has `tags` and `requires`.
#[doc(hidden)]
#[must_use]
pub fn can_claim(claim_tags: &[String], capabilities: &[String], tags: &[String], requires: &[String]) -> bool {
    let names_a_tag = claim_tags.iter().any(|tag| tags.contains(tag));
    if requires == [CLEANUP_CAPABILITY] {
        return names_a_tag;
    }

    let takes_any_tag = claim_tags.is_empty() || claim_tags.iter().any(|tag| tag == ANY_TAG);
    (names_a_tag || takes_any_tag) && requires.iter().all(|name| capabilities.contains(name))
}

/// What a worker leaves behind for each of its tags if it crashes, expires or is evicted.
///
/// It lasts until a worker with that tag and the same capabilities starts or exits cleanly. Pruning doesn't delete it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Vacancy {
    /// The tag, or [`ANY_TAG`].
    pub tag: String,
    /// The worker's capabilities.
    pub capabilities: Vec<String>,
    /// The worker's name.
    pub worker: String,
    /// The machine that it ran on.
    pub host: String,
    /// Why its session ended.
    pub reason: String,
    /// Its last heartbeat.
    pub since: WallMs,
}

impl Vacancy {
    /// The folder that has them all, in a subfolder for each set of capabilities.
    pub(crate) const FOLDER: &str = "open";

    pub(crate) fn has_capabilities_for(&self, task: &TaskRecord) -> bool {
        if task.facts().cleanup_of().is_some() {
            return task.tags.contains(&self.tag);
        }
        task.requires.iter().all(|name| self.capabilities.contains(name))
    }
}

/// Ready tasks that no live worker takes, and that a lost one would have taken.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnservedTasks {
    /// The lost worker.
    pub vacancy: Vacancy,
    /// How many tasks there are.
    pub count: usize,
    /// Whether there may be more than were counted.
    pub is_partial: bool,
    /// Since when one of them has been without a worker.
    pub since: WallMs,
}

//! The retention of final records: the request that deletes the oldest of them.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::op::Verb;
use crate::{check, limits};

/// Deletes final records that are old or too many, oldest first: as many as one step may.
/// Final are completed, failed, dead and cancelled tasks, resolved threads, decided approvals and ended sessions. An
/// agent is deleted with its last session, and texts with their records. Audit entries stay. The idempotency keys of
/// tasks and posts stay until they expire.
///
/// A task stays for as long as a task that depends on it hasn't been completed or deleted.
///
/// # Behavior
/// - `a_task_is_kept_while_its_dependents_need_it`.
/// - `kept_tasks_do_not_hold_up_the_rest`.
/// - `kept_tasks_do_not_push_out_younger_ones`.
/// - `a_chain_of_cancelled_tasks_is_deleted_in_one_prune`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PruneHistory {
    /// Records that have been final for so many milliseconds are deleted.
    pub older_than: u64,
    /// At most so many final records of each noun stay, the youngest.
    pub keep: u64,
}

impl Default for PruneHistory {
    fn default() -> Self {
        Self {
            older_than: limits::RETENTION,
            keep: limits::RETAINED,
        }
    }
}

impl Verb for PruneHistory {
    const NAME: &'static str = "history/prune";
    type Reply = Pruned;

    fn validate(&self) -> Result<()> {
        check::range("older_than", self.older_than, 0, limits::DURATION)?;
        check::range("keep", self.keep, 0, crate::time::NEVER)
    }
}

/// The outcome of a prune.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the nouns")]
pub struct Pruned {
    pub tasks: u64,
    pub threads: u64,
    pub approvals: u64,
    pub sessions: u64,
    pub agents: u64,
    /// Whether there is more to delete: send the request again.
    pub more: bool,
}

impl Pruned {
    /// Adds the outcome of another step.
    pub fn add(&mut self, other: &Self) {
        self.tasks += other.tasks;
        self.threads += other.threads;
        self.approvals += other.approvals;
        self.sessions += other.sessions;
        self.agents += other.agents;
        self.more = other.more;
    }

    /// Counts the deleted records of all nouns.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.tasks + self.threads + self.approvals + self.sessions + self.agents
    }
}

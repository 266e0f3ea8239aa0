//! History retention: the requests that delete finished records.

mod outcome;

use serde::{Deserialize, Serialize};

pub use self::outcome::{OutcomeRecorded, RecordOutcome, StoredOutcome};
use crate::error::Result;
use crate::ids::IdPrefix;
use crate::op::Verb;
use crate::table::{Entry, Record, Table, record};
use crate::task::facts::import::Fingerprint;
use crate::time::WallMs;
use crate::{check, limits};

/// Deletes finished records that exceed the age or count limit. It starts with the oldest, and deletes as many as fit
/// in one atomic write.
///
/// Finished records are completed, failed, dead and cancelled tasks, resolved threads, decided approvals and ended
/// sessions. An agent is deleted along with its last session, and blobs along with their records. Audit entries are
/// never deleted. The idempotency keys of tasks and posts are kept until they expire.
///
/// A task is kept until every task that depends on it has been completed or deleted. A completed task from a plan or
/// an issue leaves its title and fingerprint behind, so that it isn't imported again.
///
/// # Behavior
/// - `pruning_remembers_the_imported_tasks_that_were_completed`.
/// - `a_task_is_kept_while_its_dependents_need_it`.
/// - `kept_tasks_do_not_hold_up_the_rest`.
/// - `kept_tasks_do_not_push_out_younger_ones`.
/// - `pruning_by_count_takes_completed_tasks_first`.
/// - `pruning_by_count_keeps_a_chats_unread_messages`.
/// - `pruning_skips_the_failures_that_it_has_spared`, until they're old or there are too many.
/// - `a_chain_of_cancelled_tasks_is_deleted_in_one_prune`.
/// - `a_long_task_cannot_be_retried_while_its_steps_are_deleted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PruneHistory {
    /// Deletes records that finished at least this many milliseconds ago.
    pub older_than: u64,
    /// The maximum number of finished records of each kind to keep. The newest are kept.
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

/// How far pruning has found nothing but failed tasks and tasks that are still needed.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SparedTasks {
    /// The last failed task that was spared, as `time/key`.
    pub(crate) last: String,
    /// How many of the tasks before it were still needed.
    pub(crate) kept: u64,
    /// When this expires, on the lease clock. Those tasks are then checked again.
    pub(crate) expires: u64,
}

record! {
    /// The fields of a pruned task by which an import recognizes that its item is done.
    PrunedImport {
        short_id: String, title: String, seq: u64, created_at: WallMs;
        completed_at: WallMs, fingerprint: Box<Fingerprint>
    }
}

impl Record for PrunedImport {
    const TABLE: Table = Table::PrunedImport;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

/// Deletes one finished task or decided approval, whatever its age.
///
/// The reply counts the record if it's gone afterwards. One that's unfinished, or that a task still needs, stays.
///
/// # Behavior
/// - `erasing_leaves_what_is_unfinished_or_needed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EraseRecord {
    /// Its short ID.
    pub key: String,
    /// Whether it's an approval, rather than a task.
    pub is_approval: bool,
}

impl EraseRecord {
    /// Builds the request for a task.
    #[must_use]
    pub fn task(key: String) -> Self {
        Self {
            key,
            is_approval: false,
        }
    }

    /// Builds the request for an approval.
    #[must_use]
    pub fn approval(key: String) -> Self {
        Self { key, is_approval: true }
    }
}

impl Verb for EraseRecord {
    const NAME: &'static str = "history/erase";
    type Reply = Pruned;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key).map(drop)
    }
}

/// The outcome of a prune.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each field counts the deleted records of that kind")]
pub struct Pruned {
    pub tasks: u64,
    pub threads: u64,
    pub approvals: u64,
    pub sessions: u64,
    pub agents: u64,
    /// Whether there's more to delete. If so, send the request again.
    pub more: bool,
}

impl Pruned {
    /// Adds the outcome of another transaction.
    pub fn add(&mut self, other: &Self) {
        self.tasks += other.tasks;
        self.threads += other.threads;
        self.approvals += other.approvals;
        self.sessions += other.sessions;
        self.agents += other.agents;
        self.more = other.more;
    }

    /// Returns the total number of deleted records.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.tasks + self.threads + self.approvals + self.sessions + self.agents
    }
}

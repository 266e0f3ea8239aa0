//! The task queue: requests, outcomes, and reads.

mod assign;
mod backoff;
mod claim;
mod create;
mod dependency;
mod edit;
mod issue;
mod record;
mod retry;
mod setters;
mod settle;
mod status;
mod turn;
mod update;

use std::ops::Deref;

pub use assign::AssignTask;
use async_trait::async_trait;
pub use backoff::Backoff;
pub use claim::{Claim, ClaimRef, ClaimTask, ClaimedTask, ConfirmTask, WithdrawTask, Withdrawn};
pub use create::{CreateTasks, Created, CreatedTask, NewTask};
pub use dependency::{Blocker, Dependency, DependencyRecord, DependencyState, Dependent};
pub use edit::EditTask;
pub use issue::Issue;
pub use record::{FailedAttemptRecord, TaskRecord, TaskTicketRecord};
pub use retry::{FailTask, RedriveTask};
use serde::{Deserialize, Serialize};
pub use settle::SettleTask;
pub use status::TaskStatus;
pub use turn::{EndTask, NextTasks, TurnTasks, Turned};
pub use update::UpdateTask;

use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix, Token};
use crate::op::{Blob, Verb};
use crate::page::Page;
use crate::time::WallMs;
use crate::{check, limits};

/// Checks that a list is sorted without repeats. Queues and lines are found by the words as they are stored.
fn sorted(field: &'static str, words: &[String]) -> Result<()> {
    if words.is_sorted_by(|a, b| a < b) {
        return Ok(());
    }
    Err(Error::invalid(
        field,
        words.join(", "),
        "sorted words without duplicates, as the constructors make them",
    ))
}

macro_rules! claim_verb {
    ($(#[$doc:meta])* $name:ident, $path:literal { $($(#[$fdoc:meta])* $field:ident: $ty:ty,)* } |$this:ident| $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $name {
            /// The task's short id.
            pub key: String,
            /// The token of the claim.
            pub token: Token,
            $($(#[$fdoc])* pub $field: $ty,)*
        }

        impl Verb for $name {
            const NAME: &'static str = $path;
            type Reply = TaskChanged;

            fn validate(&self) -> Result<()> {
                IdPrefix::parse("id", &self.key)?;
                let $this = self;
                $check
            }
        }
    };
}

claim_verb! {
    /// Reports that work has begun.
    StartTask, "task/start" {} |_this| Ok(())
}
claim_verb! {
    /// Reports progress.
    ProgressTask, "task/progress" {
        /// A line for people.
        note: Option<String>,
        /// 0 to 100.
        percent: Option<u8>,
    } |this| {
        check::note_opt("note", this.note.as_deref(), limits::NOTE_BYTES)?;
        check::range("percent", this.percent.unwrap_or(0).into(), 0, 100)
    }
}
claim_verb! {
    /// Moves the deadline of the claim.
    ExtendTask, "task/extend" {
        /// New deadline in milliseconds from now.
        lease: u64,
    } |this| check::duration("lease", Some(this.lease))
}
claim_verb! {
    /// Puts the task back into its place in the queue.
    ///
    /// # Behavior
    /// - `released_task_keeps_its_place`.
    ReleaseTask, "task/release" {} |_this| Ok(())
}
claim_verb! {
    /// Returns the task to its place in the queue after a delay, without counting the attempt.
    ///
    /// # Behavior
    /// - `snoozed_task_keeps_its_place_and_its_attempts`.
    /// - `snoozing_ends_the_claim_and_its_locks`.
    /// - `snooze_without_a_delay_is_a_release`.
    /// - `snoozed_task_can_be_cancelled`.
    /// - `snoozed_tasks_survive_a_long_outage`.
    SnoozeTask, "task/snooze" {
        /// How long the task can't be claimed, in milliseconds. Zero makes this a plain release.
        delay: u64,
        /// Why. It becomes the task's note.
        reason: Option<String>,
    } |this| {
        check::note_opt("reason", this.reason.as_deref(), limits::NOTE_BYTES)?;
        if this.delay > limits::DURATION {
            return Err(Error::invalid("delay", format!("{} ms", this.delay), "at most ten years"));
        }
        Ok(())
    }
}

/// Completes a task.
///
/// # Behavior
/// - `only_the_claimer_may_change_a_task`: another token or session is `Stale` and nothing is written.
/// - `completing_twice_is_refused`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompleteTask {
    /// The task's short id.
    pub key: String,
    /// The task's id, which names the stored result.
    pub id: Id,
    /// The token of the claim.
    pub token: Token,
    /// Whether a result is stored beside it.
    pub has_result: bool,
    /// The result, as JSON text; stored as a blob.
    #[serde(skip)]
    pub result: Option<String>,
}

impl CompleteTask {
    /// Makes the completion of a claimed task. The result is JSON text.
    #[must_use]
    pub fn new(key: String, id: Id, token: Token, result: Option<String>) -> Self {
        Self {
            key,
            id,
            token,
            has_result: result.is_some(),
            result,
        }
    }
}

impl Verb for CompleteTask {
    const NAME: &'static str = "task/complete";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::blob("result", self.result.as_deref().map(str::as_bytes))
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::of_texts("task", &self.id, [("result", &self.result)])
    }
}

/// Cancels a task, even a claimed one. The holder of the claim is notified under its ticket.
///
/// # Behavior
/// - `a_cancelled_claim_is_over_and_its_holder_is_told`.
/// - `what_depends_on_a_lost_task_stays_blocked`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelTask {
    /// The task, as typed.
    pub key: String,
    /// Why.
    pub reason: Option<String>,
}

impl Verb for CancelTask {
    const NAME: &'static str = "task/cancel";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::line_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a change to a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskChanged {
    /// The task's short id.
    pub key: String,
    /// The state it is in now.
    pub status: TaskStatus,
}

/// A task, as listings show it. Long texts are read apart (see [`TaskDetail`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// Its short id.
    pub key: String,
    /// What is stored of it.
    pub record: TaskRecord,
    /// Deadline of the claim as estimated wall time.
    pub deadline_at: Option<WallMs>,
    /// The next attempt after a failure, as estimated wall time.
    pub next_attempt_at: Option<WallMs>,
    /// True when it is pending and no live session meets all its requirements.
    pub stranded: bool,
}

impl Deref for Task {
    type Target = TaskRecord;

    fn deref(&self) -> &TaskRecord {
        &self.record
    }
}

/// A task with its long texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskDetail {
    /// The task.
    pub task: Task,
    /// Long text.
    pub description: Option<String>,
    /// JSON text.
    pub payload: Option<String>,
    /// JSON text.
    pub result: Option<String>,
    /// What it depends on.
    pub depends_on: Vec<Dependency>,
    /// Why its attempts failed, oldest first.
    pub failed_attempts: Vec<FailedAttemptRecord>,
}

/// Which tasks to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskFilter {
    /// In any of these states; empty: all.
    pub statuses: Vec<TaskStatus>,
    /// With any of these tags; empty: all.
    pub tags: Vec<String>,
    /// Claimed by the agent of this name.
    pub claimed_by: Option<String>,
    /// With this text in the title, whatever its case.
    pub text: Option<String>,
    /// At most this many; 0 for all that one page looks at.
    pub limit: usize,
    /// Where the last page ended.
    pub cursor: Option<String>,
}

/// Reads of the task queue.
#[async_trait]
pub trait TaskQueue: Send + Sync {
    /// Returns the short ids of tasks, in the order in which they were typed.
    ///
    /// # Errors
    /// `NotFound` names the first missing task.
    async fn keys(&self, ids: &[IdPrefix]) -> Result<Vec<String>>;

    /// Returns a task by short id or a longer form.
    async fn find(&self, id: &IdPrefix) -> Result<Task>;

    /// Returns a task with its long texts.
    async fn show(&self, id: &IdPrefix) -> Result<TaskDetail>;

    /// Returns tasks in the order they would be claimed, state by state. A page looks at 10,000 tasks at most: it may
    /// be short of the limit, or empty, and still have a cursor.
    ///
    /// # Behavior
    /// - `listings_page_and_filter`.
    /// - `pending_tasks_are_listed_in_claim_order_under_change`: a cursor stays good while tasks come and go.
    /// - `a_task_that_no_live_agent_can_take_is_marked`.
    async fn list(&self, filter: &TaskFilter) -> Result<Page<Task>>;

    /// Returns every task that a session has claimed, or was offered and has not confirmed yet.
    async fn of_session(&self, session: &Id) -> Result<Vec<Task>>;
}

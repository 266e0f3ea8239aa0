//! Requests, replies and queries for the task queue.

mod assign;
mod backoff;
mod cancel_many;
mod claim;
mod cleanup;
mod create;
mod created;
mod dependency;
mod edit;
mod enqueue;
#[doc(hidden)]
pub mod facts;
mod group;
mod input;
mod issue;
mod options;
mod pause;
mod prolong;
mod ready;
mod reason;
mod record;
mod result_type;
mod retry;
mod setters;
mod settle;
mod status;
mod stopping;
mod turn;
mod typed;
mod wait;
mod wake;

use std::ops::Deref;

pub use assign::AssignTask;
use async_trait::async_trait;
pub use backoff::Backoff;
#[doc(hidden)]
pub use cancel_many::{CancelTasks, Cancelling};
pub use claim::{Claim, ClaimRef, ClaimTask, ClaimedTask, ConfirmTask, WithdrawTask, Withdrawn};
#[doc(hidden)]
pub use cleanup::{ParkedTask, TaskEnding};
pub use create::{CreateTasks, NewTask};
pub use created::{Created, CreatedTask};
pub use dependency::{Blocker, Dependency, DependencyRecord, DependencyState, Dependent};
pub use edit::EditTask;
#[doc(hidden)]
pub use enqueue::EnqueueStep;
#[doc(inline)]
pub use facts::{Hold, TaskFacts};
pub use group::{Group, Membership, split_companion};
#[doc(hidden)]
pub use input::TaskInput;
pub use issue::Issue;
#[doc(hidden)]
pub use options::TaskOptions;
pub use pause::{Pause, PauseTasks, ResumeTasks, SweepTasks, Swept, TaskScope};
#[doc(hidden)]
pub use prolong::{ProlongTask, Prolonged};
pub(crate) use ready::BacklogSamples;
#[doc(hidden)]
pub use ready::{ReadyQueue, ReadyTask};
#[doc(hidden)]
pub use reason::TaskReason;
pub(crate) use record::TIMED_OUT;
pub use record::{FailedAttemptRecord, TaskRecord, TaskTicketRecord};
pub use result_type::{DecodesAs, Untyped};
pub use retry::{FailTask, RedriveTask};
use serde::{Deserialize, Serialize};
pub use settle::SettleTask;
pub use status::TaskStatus;
pub(crate) use stopping::StoppingRun;
pub use turn::{EndTask, NextTasks, TurnTasks, Turned};
pub use typed::TaskId;
pub use wait::{Wait, WaitCause};
pub use wake::WakeTask;

use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix, Token};
use crate::op::{Blob, Verb};
use crate::page::Page;
use crate::time::{LeaseClock, WallMs};
use crate::{check, limits};

/// Checks that a list is sorted and has no duplicates, because queues of tasks and waiters are keyed by the list as
/// it's stored.
fn check_sorted(field: &'static str, words: &[String]) -> Result<()> {
    if words.is_sorted_by(|a, b| a < b) {
        return Ok(());
    }
    Err(Error::invalid(
        field,
        words.join(", "),
        "a sorted list without duplicates, as the constructors produce",
    ))
}

macro_rules! claim_verb {
    ($(#[$doc:meta])* $name:ident, $path:literal { $($(#[$fdoc:meta])* $field:ident: $ty:ty,)* } |$this:ident| $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct $name {
            /// The task's short ID.
            pub key: String,
            /// The claim's token.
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
    /// Reports that work on a claimed task has started.
    StartTask, "task/start" {} |_this| Ok(())
}
claim_verb! {
    /// Reports progress on a claimed task.
    ///
    /// # Behavior
    /// - `state_and_progress_last_until_they_are_replaced`.
    ProgressTask, "task/progress" {
        /// A short, human-readable note.
        note: Option<String>,
        /// How complete the task is, from 0 to 100.
        percent: Option<u8>,
    } |this| {
        check::text_opt("note", this.note.as_deref(), limits::NOTE_BYTES)?;
        check::range("percent", this.percent.unwrap_or(0).into(), 0, 100)
    }
}
claim_verb! {
    /// Sets a new deadline for a claim.
    ExtendTask, "task/extend" {
        /// The new deadline, in milliseconds from now.
        lease: u64,
    } |this| check::duration("lease", Some(this.lease))
}
claim_verb! {
    /// Returns a claimed task to its original place in the queue.
    ///
    /// # Behavior
    /// - `released_task_keeps_its_place`.
    ReleaseTask, "task/release" {} |_this| Ok(())
}
claim_verb! {
    /// Says that the run of a cancelled claim has stopped, so that whatever follows it can start.
    ///
    /// # Behavior
    /// - `nothing_follows_a_cancelled_run_until_it_has_stopped`.
    /// - `a_stopping_run_only_holds_its_own_place`.
    /// - `a_stopping_run_saves_its_step_unless_its_task_has_started_over`.
    VacateTask, "task/vacate" {} |_this| Ok(())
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
        /// The reason, which becomes the task's note.
        reason: Option<String>,
        /// What `reason` stands for.
        task_reason: TaskReason,
    } |this| {
        check::text_opt("reason", this.reason.as_deref(), limits::NOTE_BYTES)?;
        if this.delay > limits::DURATION {
            return Err(Error::invalid("delay", format!("{} ms", this.delay), "at most ten years"));
        }
        Ok(())
    }
}

claim_verb! {
    /// Hands a claim to another session, which holds it on the original agent's behalf and can delegate it back.
    ///
    /// It's still the same claim, with the same token, attempt and agent name, and the task is never up for grabs in
    /// between. The locks that were taken under the claim are released.
    ///
    /// # Behavior
    /// - `delegated_claim_outlives_the_session_that_made_it`.
    /// - `delegated_claim_can_be_passed_back`.
    /// - `only_the_holder_delegates_and_only_to_a_live_session`.
    DelegateTask, "task/delegate" {
        /// The session that takes over the claim.
        to: Id,
        /// The new deadline, in milliseconds from now. If `None`, the claim lasts as long as that session.
        lease: Option<u64>,
        /// Replaces the task's note.
        note: Option<String>,
        /// What the note stands for.
        task_reason: TaskReason,
    } |this| {
        check::text_opt("note", this.note.as_deref(), limits::NOTE_BYTES)?;
        check::duration("lease", this.lease)
    }
}

/// Marks a claimed task as completed.
///
/// # Behavior
/// - `only_the_claimer_may_change_a_task`: any other token or session gets `Stale`, and nothing is written.
/// - `completing_twice_is_refused`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompleteTask {
    /// The task's short ID.
    pub key: String,
    /// The task's full ID, which its result is stored under.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// Whether it has a result blob.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_result: bool,
    /// Whether the task has returned a result that's too large to store.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_result_lost: bool,
    /// The result as JSON, which is stored as a blob.
    #[serde(skip)]
    pub result: Option<String>,
}

impl CompleteTask {
    /// Creates a request to complete a claimed task. `result` must be JSON.
    #[must_use]
    pub fn new(key: String, id: Id, token: Token, result: Option<String>) -> Self {
        Self {
            key,
            id,
            token,
            has_result: result.is_some(),
            is_result_lost: false,
            result,
        }
    }
}

impl Verb for CompleteTask {
    const NAME: &'static str = "task/complete";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::result(self.result.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::from_text_fields("task", &self.id, [("result", &self.result)])
    }
}

/// Cancels a task, even if it's claimed. The agent that claimed it is notified.
///
/// # Behavior
/// - `cancel_ends_the_claim_and_wakes_its_holder`.
/// - `dependents_of_a_lost_task_stay_blocked`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelTask {
    /// The task's ID, as the user typed it.
    pub key: String,
    /// The reason for cancelling it.
    pub reason: Option<String>,
    /// What `reason` stands for.
    pub task_reason: TaskReason,
}

impl CancelTask {
    /// Creates a request whose reason is only for people.
    #[must_use]
    pub fn new(key: String, reason: Option<String>) -> Self {
        Self {
            key,
            reason,
            task_reason: TaskReason::Plain,
        }
    }
}

impl Verb for CancelTask {
    const NAME: &'static str = "task/cancel";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::nonblank_text_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a change to a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskChanged {
    /// The task's short ID.
    pub key: String,
    /// The task's new status.
    pub status: TaskStatus,
}

/// A task, as shown in listings. Its large fields are fetched separately (see [`TaskDetail`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// Its short ID.
    pub key: String,
    /// The stored record.
    pub record: TaskRecord,
    /// The claim's deadline, as an estimated wall time.
    pub deadline_at: Option<WallMs>,
    /// When the task will be retried after a failure, as an estimated wall time.
    pub next_attempt_at: Option<WallMs>,
    /// Whether the task is pending but no live session has all the capabilities it requires.
    pub stranded: bool,
    /// The state that its handler has set, as JSON. Only fetching or watching a single task fills this in.
    pub state: Option<String>,
}

impl Task {
    /// Wraps a stored task. `clock` converts its deadlines.
    #[doc(hidden)]
    #[must_use]
    pub fn from_record(key: String, mut record: TaskRecord, clock: &LeaseClock) -> Self {
        record.note = record.facts().note();
        Self {
            key,
            deadline_at: record.deadline.map(|at| clock.wall_at(at)),
            next_attempt_at: record.retry_at.map(|at| clock.wall_at(at)),
            record,
            stranded: false,
            state: None,
        }
    }
}

impl Deref for Task {
    type Target = TaskRecord;

    fn deref(&self) -> &TaskRecord {
        &self.record
    }
}

/// A task together with its large fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskDetail {
    /// The task.
    pub task: Task,
    /// The description.
    pub description: Option<String>,
    /// The payload, as JSON.
    pub payload: Option<String>,
    /// The further arguments, as a JSON object.
    pub arguments: Option<String>,
    /// The Python module of the definition that built it, or that built the task it cleans up after.
    #[doc(hidden)]
    pub module: Option<String>,
    /// The names of that definition's parameters, starting with the payload's.
    #[doc(hidden)]
    pub parameters: Vec<String>,
    /// The result, as JSON.
    pub result: Option<String>,
    /// Why `result` is missing although the task returned one. That only happens if it was too large to store.
    pub result_error: Option<String>,
    /// The tasks it depends on, in the order in which its creator named them.
    pub depends_on: Vec<Dependency>,
    /// Its failed attempts, oldest first.
    pub failed_attempts: Vec<FailedAttemptRecord>,
}

/// Which tasks to list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskFilter {
    /// Only tasks with one of these statuses. If empty, any status matches.
    pub statuses: Vec<TaskStatus>,
    /// Only tasks with one of these tags. If empty, any task matches.
    pub tags: Vec<String>,
    /// Only tasks claimed by the agent with this name.
    pub claimed_by: Option<String>,
    /// Only tasks whose title contains this text, ignoring case.
    pub text: Option<String>,
    /// The maximum number of tasks to return, or 0 for as many as one page scans.
    pub limit: usize,
    /// The cursor from the previous page.
    pub cursor: Option<String>,
}

/// Read access to the task queue.
#[async_trait]
pub trait TaskQueue: Send + Sync {
    /// Resolves ID prefixes to short IDs, in the order given.
    ///
    /// # Errors
    /// Returns `NotFound` for the first task that doesn't exist.
    #[doc(hidden)]
    async fn keys(&self, ids: &[IdPrefix]) -> Result<Vec<String>>;

    /// Looks up a task by its short ID or any longer form.
    async fn find(&self, id: &IdPrefix) -> Result<Task>;

    /// Returns a task together with its large fields.
    async fn show(&self, id: &IdPrefix) -> Result<TaskDetail>;

    /// Returns tasks grouped by status, in the order they would be claimed. Each page scans at most 10,000 tasks, so it
    /// can be short or even empty and still have a cursor.
    ///
    /// # Behavior
    /// - `listings_page_and_filter`; `a_groups_listing_has_its_tasks_wherever_they_are`.
    /// - `task_cursor_survives_queue_changes`: a cursor stays valid while tasks come and go.
    /// - `task_without_a_capable_agent_is_stranded`.
    async fn list(&self, filter: &TaskFilter) -> Result<Page<Task>>;

    /// Returns every task that a session has claimed, including offers it hasn't confirmed yet.
    #[doc(hidden)]
    async fn of_session(&self, session: &Id) -> Result<Vec<Task>>;
}

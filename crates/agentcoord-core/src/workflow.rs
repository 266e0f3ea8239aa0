//! Requests with which a task saves its steps, and waits for an approval, its subtasks, a message or a time.

mod call_log;
mod known_steps;
mod long;
mod messages;
mod record;
mod save_many;
mod state;
mod waits;

#[doc(hidden)]
pub use crate::step_identity::StepIdentity;
pub use call_log::{CallLogRecord, FailureSite, RedoStep, SaveCallLog};
#[doc(hidden)]
pub use known_steps::KnownSteps;
#[doc(hidden)]
pub use long::DiscardSteps;
pub(crate) use long::tail_key;
#[doc(hidden)]
pub use messages::LetterRecord;
pub use messages::{SendToTask, Sent, TaskMessage, check_topic};
pub(crate) use messages::{chat_scope, letter_name};
pub(crate) use record::{RETRY_KIND, step_key, steps_of, steps_of_kind};
pub use record::{SavedStep, StepKind};
#[doc(hidden)]
pub use record::{StepRecord, StoredKind, split_step_key};
#[doc(hidden)]
pub use save_many::SaveSteps;
use serde::{Deserialize, Serialize};
#[doc(hidden)]
pub use state::SetState;
pub(crate) use waits::wait_key;
#[doc(hidden)]
pub use waits::{Arrival, ParkTask, Subject, Suspension, WaitRecord, WithdrawWaits, Withdrawal};

use crate::approval::{ApprovalRef, RequestApproval};
#[doc(hidden)]
pub use crate::check::{lost_result, oversized_result, result as check_result};
use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix, Token};
use crate::op::{Blob, Verb};
use crate::task::{CreateTasks, Created, NewTask, TaskChanged, TaskOptions};
#[doc(inline)]
pub use crate::task::{Wait, facts::Origin};
use crate::time::{Deadline, LeaseMs, WallMs};
use crate::{check, limits};

/// Checks the name of a saved step.
pub fn check_name(name: &str) -> Result<()> {
    if name.len() > limits::STEP_NAME_BYTES {
        let allowed = format!(
            "at most {} bytes; use a key instead of putting a long ID in the name",
            limits::STEP_NAME_BYTES
        );
        return Err(Error::invalid("step name", format!("{} bytes", name.len()), allowed));
    }
    check::name("step name", name)
}

/// Saves the result of a step, or the start or the outcome of a wait.
///
/// # Behavior
/// - `only_the_claimer_saves_a_step`.
/// - `saved_steps_outlive_their_claim`, and a saved result is never replaced.
/// - `saving_a_step_resets_the_crash_count`.
/// - `a_step_keeps_its_identity`.
/// - `saving_a_step_keeps_the_progress_note`.
/// - `only_the_first_step_rewrites_its_task`, but every step names it.
/// - `a_task_says_whether_it_may_have_a_history`.
/// - `steps_and_waits_record_how_long_they_took`.
/// - `a_cancelled_run_saves_a_late_step_for_its_cleanup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaveStep {
    /// The task's full ID, which the value is stored under.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// The kind of step.
    pub kind: StoredKind,
    /// The step's name.
    pub name: String,
    /// How long a wait lasts at most, in milliseconds from now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u64>,
    /// The number that its [`StepKind`] carries, or 0.
    pub(crate) total: u32,
    /// Names the value's blob. Set by [`SaveStep::with_value`].
    pub blob: Option<Id>,
    /// The result or outcome as JSON, which is stored as a blob. A wait has none until it's over.
    #[serde(skip)]
    pub value: Option<String>,
    /// How long the step's function ran, in milliseconds. The backend times waits itself.
    #[serde(default)]
    pub took: u64,
    /// Whether the step has returned after its claim ended. It's then only saved if the task was cancelled under that
    /// claim, and the result can still reach its cleanup, or its next run if it has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
    /// See [`SavedStep::identity`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<Box<StepIdentity>>,
    /// The topic of a wait for a message.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
}

impl SaveStep {
    /// Creates a request that starts a wait, or starts it again.
    #[must_use]
    pub fn new(id: Id, token: Token, kind: StepKind, name: String) -> Self {
        let (kind, total) = kind.encode();
        Self {
            id,
            token,
            kind,
            name,
            timeout: None,
            total,
            blob: None,
            value: None,
            took: 0,
            is_late: false,
            identity: None,
            topic: None,
        }
    }

    /// Sets how long the wait lasts at most.
    #[must_use]
    pub fn with_timeout(self, timeout: Option<u64>) -> Self {
        Self { timeout, ..self }
    }

    /// Makes the request finish the step with this JSON value.
    #[must_use]
    pub fn with_value(self, value: String) -> Self {
        Self {
            blob: Some(Id::random()),
            value: Some(value),
            ..self
        }
    }
}

impl Verb for SaveStep {
    const NAME: &'static str = "workflow/save";
    type Reply = StepSaved;

    fn validate(&self) -> Result<()> {
        check_name(&self.name)?;
        check::range("took", self.took, 0, limits::DURATION)?;
        if self.kind == StoredKind::Subtasks {
            check::range("subtasks", self.total.into(), 0, limits::SUBTASKS as u64)?;
        }
        if let Some(timeout) = self.timeout.filter(|timeout| *timeout > limits::DURATION) {
            return Err(Error::invalid("duration", format!("{timeout} ms"), "at most ten years"));
        }
        check_topic(self.topic.as_deref())?;
        if let Some(identity) = &self.identity {
            identity.validate()?;
        }
        check::result(self.value.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        match &self.blob {
            Some(blob) => Blob::from_text_fields("task", &self.id, [(blob.as_str(), &self.value)]),
            None => Vec::new(),
        }
    }
}

/// The outcome of a [`SaveStep`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepSaved {
    /// See [`SavedStep::until`].
    pub until: LeaseMs,
    /// The same time on the wall clock.
    pub wall_until: WallMs,
}

impl StepSaved {
    /// Returns when the wait ends or times out.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        Deadline {
            lease: self.until,
            wall: self.wall_until,
        }
    }
}

/// Requests an approval for a claimed task, and saves it as a step.
///
/// Both happen atomically, so a crash can't make the task ask twice. The request gets an [`Origin`] instead of a key.
///
/// # Behavior
/// - `a_tasks_request_belongs_to_the_task`, so any worker can use the verdict.
/// - `asking_again_cancels_the_earlier_request`, unless `another_step_asks_about_the_same_kind_of_action`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AskApproval {
    /// The task's short ID.
    pub key: String,
    /// The claim's token.
    pub token: Token,
    /// The sealed request.
    pub approval: RequestApproval,
    /// The step's name, unless it's the kind of action.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
}

impl Verb for AskApproval {
    const NAME: &'static str = "workflow/ask";
    type Reply = ApprovalRef;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        self.step.as_deref().map_or(Ok(()), check_name)?;
        self.approval.validate()
    }

    fn blobs(&self) -> Vec<Blob> {
        self.approval.blobs()
    }
}

/// Creates or retries up to 100 subtasks of a step that a claimed task has saved.
///
/// Each subtask is added to the step as it's created, and has that as its [`Origin`].
///
/// # Behavior
/// - `subtasks_are_added_to_their_step_in_order`.
/// - `a_task_only_retries_its_own_failed_subtasks`.
/// - `cancelling_a_task_cancels_its_request_and_subtasks`, in as many transactions as that takes.
/// - `pruning_keeps_what_a_task_can_still_replay`.
/// - `a_parent_waits_for_subtasks_that_wait_their_turn`.
/// - `subtasks_count_against_their_tenant`; `each_level_of_subtasks_has_its_own_companion`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpawnSubtasks {
    /// The task's short ID.
    pub key: String,
    /// The claim's token.
    pub token: Token,
    /// The step's name.
    pub name: String,
    /// The step's latest subtask. If it isn't, Redis has lost an earlier batch, and the request is refused.
    pub after: Option<String>,
    /// The subtasks to create, as [`SpawnSubtasks::with_tasks`] sets them.
    pub tasks: Vec<NewTask>,
    /// The short IDs of subtasks to retry, if they finished without completing.
    pub retry: Vec<String>,
    /// The options of `tasks`, in the same order. It's empty if no task has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<TaskOptions>,
}

impl SpawnSubtasks {
    /// Makes the request create the tasks of `batch`.
    #[must_use]
    pub fn with_tasks(self, batch: CreateTasks) -> Self {
        let CreateTasks { tasks, options, .. } = batch;
        Self { tasks, options, ..self }
    }
}

impl Verb for SpawnSubtasks {
    const NAME: &'static str = "workflow/spawn";
    type Reply = Created;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check_name(&self.name)?;
        check::names("retry", &self.retry, limits::CREATE_CHUNK)?;

        if let Some(key) = self.tasks.iter().find_map(|task| task.key.as_ref()) {
            return Err(Error::invalid(
                "key",
                key,
                "no key, because subtasks are only created once anyway",
            ));
        }
        if self.options.iter().any(|options| options.replace) {
            let allowed = "false for a subtask; to replace other tasks, call `create_task` in a step";
            return Err(Error::invalid("replace", "true", allowed));
        }
        if self.tasks.is_empty() {
            return Ok(());
        }
        CreateTasks::validate_batch(&self.tasks)
    }

    fn blobs(&self) -> Vec<Blob> {
        self.tasks.iter().flat_map(NewTask::blobs).collect()
    }
}

/// Retries a waiting, parked, failed, cancelled or dead task from the start.
///
/// # Behavior
/// - `restart_cancels_what_is_outstanding_and_forgets_the_steps`.
/// - `an_ordinary_retry_keeps_the_steps`.
/// - `a_restart_after_an_undo_renews_the_id`.
/// - `a_long_task_forgets_its_steps_at_once_and_deletes_them_later`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartTask {
    /// The task's ID, as the user typed it.
    pub key: String,
}

impl Verb for RestartTask {
    const NAME: &'static str = "workflow/restart";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key).map(drop)
    }
}

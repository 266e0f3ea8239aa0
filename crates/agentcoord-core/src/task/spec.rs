//! New tasks with the options that [`NewTask`] has no field for.

use serde::{Deserialize, Serialize};

use super::facts::flow::set_group_tag;
use super::group::check_group_name;
use super::{CreateTasks, Created, NewTask};
use crate::error::{Error, Result};
use crate::limits;
use crate::op::{Blob, Verb};

/// A [`NewTask`] with further options, as [`NewTask::group`] returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskSpec {
    /// The task.
    pub task: NewTask,
    /// Its options.
    pub options: TaskOptions,
}

/// The options in a [`TaskSpec`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskOptions {
    /// See [`NewTask::group`].
    pub group: Option<String>,
    /// See [`TaskSpec::group_limit`].
    pub group_limit: Option<u32>,
}

impl<T: Into<NewTask>> From<T> for TaskSpec {
    fn from(task: T) -> Self {
        Self {
            task: task.into(),
            options: TaskOptions::default(),
        }
    }
}

impl NewTask {
    /// Puts the task in a group, whose tasks run one at a time and in order, even through retries and waits.
    ///
    /// ```
    /// # use agentcoord_core::task::NewTask;
    /// let reply = NewTask::titled("Reply").tag("chat").group("chat/42");
    /// let index = NewTask::titled("Index a page").group("acme").group_limit(8);
    /// ```
    #[must_use]
    pub fn group(self, name: impl Into<String>) -> TaskSpec {
        TaskSpec::from(self).group(name)
    }
}

impl TaskSpec {
    /// See [`NewTask::group`].
    #[must_use]
    pub fn group(mut self, name: impl Into<String>) -> Self {
        self.options.group = Some(name.into());
        self
    }

    /// Lets this many of the group's tasks be ready or running at once. The others wait outside the queue, so a group
    /// with a backlog takes turns with the rest. If a group's tasks disagree, the newest one's limit applies.
    #[must_use]
    pub fn group_limit(mut self, limit: u32) -> Self {
        self.options.group_limit = Some(limit);
        self
    }

    /// Returns a copy with its own ID. See [`NewTask::with_new_id`].
    #[must_use]
    pub fn with_new_id(&self) -> Self {
        Self {
            task: self.task.with_new_id(),
            options: self.options.clone(),
        }
    }
}

impl TaskOptions {
    /// Checks the options of a request's sealed tasks.
    pub(crate) fn validate_batch(options: &[Self], tasks: &[NewTask]) -> Result<()> {
        let mut pairs = options.iter().zip(tasks);
        pairs.try_for_each(|(options, task)| options.validate(task))
    }

    fn validate(&self, task: &NewTask) -> Result<()> {
        if let Some(limit) = self.group_limit {
            let refuse = |allowed: &str| Err(Error::invalid("group_limit", limit.to_string(), allowed));
            if self.group.is_none() {
                return refuse("a group for it to apply to, such as `acme`");
            }
            if !(1..=limits::GROUP_LIMIT).contains(&limit) {
                return refuse(&format!("1 to {} tasks at a time, such as 8", limits::GROUP_LIMIT));
            }
        }

        let Some(name) = &self.group else { return Ok(()) };
        if task.tags.len() > limits::TAGS {
            // One of them names the group.
            let given = format!("{} items", task.tags.len() - 1);
            let allowed = format!("at most {} for a task in a group", limits::TAGS - 1);
            return Err(Error::invalid("tags", given, allowed));
        }
        check_group_name(name)
    }
}

/// Creates up to 100 tasks with their options, as [`CreateTasks`] does.
///
/// # Behavior
/// - `a_group_runs_in_order_through_retries_waits_and_crashes`, whatever its tasks' priorities.
/// - `a_group_continues_however_a_task_ends`.
/// - `groups_take_turns`.
/// - `a_waiting_task_frees_its_place_in_a_larger_group`, where priorities count.
/// - `the_newest_tasks_limit_applies`.
/// - `a_task_joins_its_group_once_it_could_run`.
/// - `an_edit_keeps_a_task_in_its_group`.
/// - `an_idempotency_key_covers_the_group_but_not_its_limit`.
/// - `a_guarded_old_key_refuses_different_content`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CreateTaskBatch {
    /// The tasks, in order.
    pub tasks: Vec<NewTask>,
    /// Their options, in the same order. It's empty if no task has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<TaskOptions>,
    /// Whether a key that's over a day old refuses different content too, instead of passing to the new task.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guards_old_keys: bool,
}

impl CreateTaskBatch {
    /// Creates a request for the given tasks, and computes their derived fields.
    #[must_use]
    pub fn new(specs: Vec<TaskSpec>) -> Self {
        let seal = |TaskSpec { mut task, options }| {
            if let Some(name) = &options.group {
                set_group_tag(&mut task.tags, name);
            }
            (task.seal(), options)
        };
        let (tasks, mut options): (Vec<_>, Vec<_>) = specs.into_iter().map(seal).unzip();

        if options.iter().all(|options| *options == TaskOptions::default()) {
            options.clear();
        }
        Self {
            tasks,
            options,
            guards_old_keys: false,
        }
    }

    /// Splits any number of tasks into as few requests as possible.
    pub fn split(specs: Vec<TaskSpec>) -> impl Iterator<Item = Self> {
        let mut rest = specs.into_iter();
        std::iter::from_fn(move || {
            let size = CreateTasks::chunk(rest.as_slice().iter().map(|spec| &spec.task));
            let batch: Vec<_> = rest.by_ref().take(size).collect();
            (!batch.is_empty()).then(|| Self::new(batch))
        })
    }
}

impl Verb for CreateTaskBatch {
    const NAME: &'static str = CreateTasks::NAME;
    type Reply = Created;

    fn validate(&self) -> Result<()> {
        TaskOptions::validate_batch(&self.options, &self.tasks)?;
        CreateTasks::validate_batch(&self.tasks)
    }

    fn blobs(&self) -> Vec<Blob> {
        self.tasks.iter().flat_map(NewTask::blobs).collect()
    }
}

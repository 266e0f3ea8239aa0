//! New tasks with the options that [`NewTask`] has no field for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::facts::cleanup::CLEANUP_SUFFIX;
use super::facts::flow::set_group_tag;
use super::group::check_group_name;
use super::{CreateTasks, Created, NewTask};
use crate::content_digest::content_digest;
use crate::error::{Error, Result};
use crate::op::{Blob, Verb};
use crate::{check, json, limits};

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
    /// See [`TaskSpec::replace`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// See [`TaskSpec::rerun`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rerun: bool,
    /// See [`TaskSpec::queue_rerun`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub queue_rerun: bool,
    /// See [`TaskSpec::cleanup`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<String>,
    /// How many attempts its cleanups get, as a definition has set it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup_attempts: Option<u32>,
    /// See [`TaskSpec::trace_context`]. This is a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<String>,
    /// The name of the definition that built the task. A deploy may change its defaults, so an idempotency key then
    /// only covers this name and the payload.
    #[doc(hidden)]
    #[serde(skip)]
    pub definition: Option<String>,
    /// That definition's `group_limit`, which only applies once the task is put in a group.
    #[doc(hidden)]
    #[serde(skip)]
    pub default_group_limit: Option<u32>,
    /// A JSON Pointer for each field of the payload that's unset and has a constant default. A deploy may add those.
    #[doc(hidden)]
    #[serde(skip)]
    pub payload_defaults: Vec<String>,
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

    /// See [`TaskSpec::rerun`].
    #[must_use]
    pub fn rerun(self) -> TaskSpec {
        TaskSpec::from(self).rerun()
    }

    /// See [`TaskSpec::queue_rerun`].
    #[must_use]
    pub fn queue_rerun(self) -> TaskSpec {
        TaskSpec::from(self).queue_rerun()
    }

    /// See [`TaskSpec::cleanup`].
    #[must_use]
    pub fn cleanup(self, tag: impl Into<String>) -> TaskSpec {
        TaskSpec::from(self).cleanup(tag)
    }

    /// See [`TaskSpec::trace_context`].
    #[must_use]
    pub fn trace_context(self, carrier: impl IntoIterator<Item = (String, String)>) -> TaskSpec {
        TaskSpec::from(self).trace_context(carrier)
    }
}

impl TaskSpec {
    /// See [`NewTask::group`].
    #[must_use]
    pub fn group(mut self, name: impl Into<String>) -> Self {
        self.options.group = Some(name.into());
        self.options.group_limit = self.options.group_limit.or(self.options.default_group_limit);
        self
    }

    /// Lets this many of the group's tasks be ready or running at once. The others wait outside the queue, so a group
    /// with a backlog takes turns with the rest. If a group's tasks disagree, the newest one's limit applies.
    #[must_use]
    pub fn group_limit(mut self, limit: u32) -> Self {
        self.options.group_limit = Some(limit);
        self
    }

    /// Cancels the group's unfinished tasks, up to 64, so that the newest task wins. The new one waits for their
    /// cleanups. If its idempotency key finds an existing task, nothing is cancelled.
    #[must_use]
    pub fn replace(mut self) -> Self {
        self.options.replace = true;
        self
    }

    /// Creates the task again if the one with its idempotency key has finished, or is stuck because a direct
    /// dependency has failed or been cancelled. It waits for that task's cleanup, and cancels that task if it has failed
    /// or is stuck.
    #[must_use]
    pub fn rerun(mut self) -> Self {
        self.options.rerun = true;
        self
    }

    /// Like [`rerun`](Self::rerun), but a request during a run isn't lost: it queues one successor, which waits for
    /// that run to end in any way.
    ///
    /// Until a task that was created like this is first claimed, further requests are merged into it, and count as
    /// duplicates. It gets their title, description and payload, and the earliest start time. With a delay, that
    /// makes a debounce.
    #[must_use]
    pub fn queue_rerun(mut self) -> Self {
        self.options.queue_rerun = true;
        self
    }

    /// Asks for a cleanup task whenever this one fails permanently or is cancelled. Its tag has to end in
    /// `.cleanup`, and only a worker that names the tag can claim it. It has this task's payload.
    ///
    /// A retry, a rerun and the next task in a one-at-a-time group all wait until the cleanup has finished.
    #[must_use]
    pub fn cleanup(mut self, tag: impl Into<String>) -> Self {
        self.options.cleanup = Some(tag.into());
        self
    }

    /// Stores the headers that an OpenTelemetry propagator has injected, such as `traceparent`, for the task's handler.
    /// Its subtasks and cleanups inherit them. Without any headers, nothing is stored.
    #[must_use]
    pub fn trace_context(mut self, carrier: impl IntoIterator<Item = (String, String)>) -> Self {
        let carrier = BTreeMap::from_iter(carrier);
        // A map of strings is always valid JSON.
        self.options.trace_context = serde_json::to_string(&carrier).ok().filter(|_| !carrier.is_empty());
        self
    }

    /// Sets the title.
    #[must_use]
    pub fn title(mut self, title: impl Into<String>) -> Self {
        self.task.title = title.into();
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
    /// Computes the derived fields of a task with these options.
    pub(crate) fn seal(&self, mut task: NewTask) -> NewTask {
        if let Some(name) = &self.group {
            set_group_tag(&mut task.tags, name);
        }

        let mut task = task.seal();
        if let Some(name) = &self.definition {
            task.digest = content_digest(&[name, &task.payload.as_deref().map(json::strip_shape)]);
        }
        task
    }

    /// Checks the options of a request's sealed tasks.
    pub(crate) fn validate_batch(options: &[Self], tasks: &[NewTask]) -> Result<()> {
        let mut pairs = options.iter().zip(tasks);
        pairs.try_for_each(|(options, task)| options.validate(task))
    }

    fn validate(&self, task: &NewTask) -> Result<()> {
        if self.rerun && task.key.is_none() {
            return Err(Error::invalid("rerun", "true", "a key to be set as well"));
        }
        if self.queue_rerun && task.key.is_none() {
            return Err(Error::invalid("rerun", "queue", "a key to be set as well"));
        }
        if self.replace && self.group.is_none() {
            return Err(Error::invalid("replace", "true", "a group to be set as well"));
        }
        if let Some(tag) = &self.cleanup {
            check::name("cleanup", tag)?;
            if !tag.ends_with(CLEANUP_SUFFIX) {
                let allowed = format!("a tag that ends in `{CLEANUP_SUFFIX}`, such as `{tag}{CLEANUP_SUFFIX}`");
                return Err(Error::invalid("cleanup", tag, allowed));
            }
        }
        if let Some(attempts) = self.cleanup_attempts {
            check::range("cleanup_attempts", attempts.into(), 1, 1_000)?;
        }
        check::nonblank_text_opt("trace_context", self.trace_context.as_deref(), limits::NOTE_BYTES)?;

        if let Some(limit) = self.group_limit {
            let refuse = |allowed: &str| Err(Error::invalid("group_limit", limit.to_string(), allowed));
            if self.group.is_none() {
                return refuse("a group to be set as well, such as `acme`");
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
/// - `a_definitions_key_only_covers_its_name_and_payload`.
/// - `a_rerun_frees_the_key_of_a_finished_task`.
/// - `a_rerun_replaces_a_task_whose_dependency_is_lost`.
/// - `queued_reruns_merge_until_the_first_claim`; `a_merge_keeps_the_earliest_start_time`.
/// - `a_request_for_other_work_is_not_merged`.
/// - `a_successor_waits_for_any_ending_and_its_cleanup`.
/// - `a_cancelled_successor_does_not_free_its_key`.
/// - `a_failed_task_is_cancelled_once_it_is_superseded`, so that a bulk retry leaves it alone.
/// - `a_replacement_cancels_every_unfinished_task_of_its_group`, or `too_many_tasks_are_not_replaced`.
/// - `each_ending_without_completion_creates_one_cleanup`.
/// - `a_cleanup_has_the_attempts_that_its_task_asked_for`.
/// - `only_a_claim_that_names_its_tag_gets_a_cleanup`.
/// - `a_cleanup_gives_a_cancelled_run_time_to_stop`.
/// - `whatever_comes_next_waits_for_a_cleanup`, however that ends; `a_task_waits_for_every_earlier_cleanup`.
/// - `an_outdated_cleanup_is_not_retried`.
/// - `a_task_is_kept_for_its_cleanup`.
/// - `subtasks_and_cleanups_inherit_a_trace_context`, which a key doesn't cover.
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
        let seal = |TaskSpec { task, options }| TaskSpec {
            task: options.seal(task),
            options,
        };
        Self::from_sealed(specs.into_iter().map(seal))
    }

    /// Creates a request for tasks from other requests, and keeps their digests.
    #[doc(hidden)]
    #[must_use]
    pub fn from_sealed(specs: impl Iterator<Item = TaskSpec>) -> Self {
        let (tasks, mut options): (Vec<_>, Vec<_>) = specs.map(|spec| (spec.task, spec.options)).unzip();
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

//! The options for a new task.

use std::time::{SystemTime, UNIX_EPOCH};

use agentcoord::core::limits;
use agentcoord::core::op::Verb;
use agentcoord::core::task::{Backoff, CreateTaskBatch, CreateTasks};
use agentcoord::core::time::{WallMs, millis};
use agentcoord::task::TaskSpec;
use agentcoord::{Error, NewTask, Result};
use pyo3::prelude::*;

use crate::convert::{in_range, priority, seconds};
use crate::interpreter::from_list;

/// A task as `python/agentcoord/_new_task.py` encodes it. Times are in seconds.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct TaskOptions {
    title: String,
    description: Option<String>,
    #[pyo3(from_py_with = from_list)]
    tags: Vec<String>,
    priority: String,
    payload: Option<String>,
    #[pyo3(from_py_with = from_list)]
    payload_defaults: Vec<String>,
    #[pyo3(from_py_with = from_list)]
    depends_on: Vec<String>,
    key: Option<String>,
    #[pyo3(from_py_with = from_list)]
    pub(crate) touches: Vec<String>,
    #[pyo3(from_py_with = from_list)]
    requires: Vec<String>,
    max_attempts: i64,
    backoff: Option<f64>,
    lease: Option<f64>,
    delay: Option<f64>,
    /// A Unix timestamp.
    not_before: Option<f64>,
    group: Option<String>,
    group_limit: Option<i64>,
    replace: bool,
    rerun: bool,
    queue_rerun: bool,
    cleanup: Option<String>,
    cleanup_attempts: Option<u32>,
    definition: Option<String>,
    trace_context: Option<String>,
}

impl TaskOptions {
    pub(crate) fn into_new_task(self) -> Result<TaskSpec> {
        let in_millis = |field, value: Option<f64>| value.map(|value| seconds(field, value).map(millis)).transpose();

        let mut spec = TaskSpec::from(NewTask {
            not_before: self.start_time()?,
            priority: priority(&self.priority)?,
            max_attempts: in_range("max_attempts", self.max_attempts, 1..=1_000)?,
            backoff: in_millis("backoff", self.backoff)?.map(Backoff::from_pause),
            lease: in_millis("lease", self.lease)?,
            description: self.description,
            tags: self.tags,
            payload: self.payload,
            depends_on: self.depends_on,
            key: self.key,
            touches: self.touches,
            requires: self.requires,
            ..NewTask::titled(self.title)
        });
        spec.options.replace = self.replace;
        spec.options.rerun = self.rerun;
        spec.options.queue_rerun = self.queue_rerun;
        spec.options.cleanup = self.cleanup;
        spec.options.cleanup_attempts = self.cleanup_attempts;
        spec.options.definition = self.definition;
        spec.options.payload_defaults = self.payload_defaults;
        spec.options.trace_context = self.trace_context;
        spec.options.group = self.group;
        if let Some(limit) = self.group_limit {
            spec.options.group_limit = Some(in_range("group_limit", limit, 1..=limits::GROUP_LIMIT)?);
        }
        Ok(spec)
    }

    fn start_time(&self) -> Result<Option<WallMs>> {
        let since_epoch = match (self.delay, self.not_before) {
            (None, None) => return Ok(None),
            (Some(delay), None) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                now.saturating_add(seconds("delay", delay)?)
            }
            // A time before 1970 is treated like any other time in the past.
            (None, Some(timestamp)) => seconds("not_before", timestamp.max(0.0))?,
            (Some(delay), Some(_)) => {
                let allowed = "either `delay` or `not_before`, not both";
                return Err(Error::invalid("delay", delay.to_string(), allowed));
            }
        };
        Ok(Some(millis(since_epoch)))
    }
}

/// Converts a batch. A large one takes several requests, so it's checked first: a mistake near its end mustn't leave
/// the earlier tasks behind.
pub(crate) fn to_new_tasks(batch: Vec<TaskOptions>) -> Result<Vec<TaskSpec>> {
    let tasks: Vec<TaskSpec> = batch
        .into_iter()
        .map(TaskOptions::into_new_task)
        .collect::<Result<_>>()?;

    for task in tasks
        .iter()
        .skip(CreateTasks::chunk(tasks.iter().map(|spec| &spec.task)))
    {
        // The library checks the paths of the whole batch up front, once it has resolved them.
        let mut without_paths = task.clone();
        without_paths.task.touches.clear();
        CreateTaskBatch::new(vec![without_paths]).validate()?;
    }
    Ok(tasks)
}

//! The options for a new task.

use agentcoord::core::limits;
use agentcoord::core::op::Verb;
use agentcoord::core::task::{Backoff, CreateTasks};
use agentcoord::core::time::millis;
use agentcoord::{Error, NewTask, Result};
use pyo3::prelude::*;

use crate::convert::{in_range, priority, seconds};
use crate::error::raise;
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
    arguments: Option<String>,
    #[pyo3(from_py_with = from_list)]
    argument_defaults: Vec<String>,
    #[pyo3(from_py_with = from_list)]
    depends_on: Vec<String>,
    key: Option<String>,
    #[pyo3(from_py_with = from_list)]
    pub(crate) touches: Vec<String>,
    #[pyo3(from_py_with = from_list)]
    requires: Vec<String>,
    max_attempts: Option<i64>,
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
    module: Option<String>,
    #[pyo3(from_py_with = from_list)]
    parameters: Vec<String>,
    trace_context: Option<String>,
}

impl TaskOptions {
    pub(crate) fn into_new_task(self) -> Result<NewTask> {
        let in_millis = |field, value: Option<f64>| value.map(|value| seconds(field, value).map(millis)).transpose();

        let mut task = NewTask::titled(self.title).priority(priority(&self.priority)?);
        if let Some(attempts) = self.max_attempts {
            task.max_attempts = Some(in_range("max_attempts", attempts, 1..=1_000)?);
        }
        if let (Some(delay), Some(_)) = (self.delay, self.not_before) {
            let allowed = "either `delay` or `not_before`, not both";
            return Err(Error::invalid("delay", delay.to_string(), allowed));
        }
        task.delay = in_millis("delay", self.delay)?;
        // A time before 1970 is treated like any other time in the past.
        task.not_before = in_millis("not_before", self.not_before.map(|time| time.max(0.0)))?;
        task.backoff = in_millis("backoff", self.backoff)?.map(Backoff::from_pause);
        task.lease = in_millis("lease", self.lease)?;
        task.description = self.description;
        task.tags = self.tags;
        task.payload = self.payload;
        task.arguments = self.arguments;
        task.depends_on = self.depends_on;
        task.key = self.key;
        task.touches = self.touches;
        task.requires = self.requires;

        let options = task.options_mut();
        options.replace = self.replace;
        options.rerun = self.rerun;
        options.queue_rerun = self.queue_rerun;
        options.cleanup = self.cleanup;
        options.cleanup_attempts = self.cleanup_attempts;
        options.definition = self.definition;
        options.payload_defaults = self.payload_defaults;
        options.argument_defaults = self.argument_defaults;
        options.module = self.module;
        options.parameters = Some(self.parameters).filter(|names| !names.is_empty());
        options.trace_context = self.trace_context;
        options.group = self.group;
        if let Some(limit) = self.group_limit {
            options.group_limit = Some(in_range("group_limit", limit, 1..=limits::GROUP_LIMIT)?);
        }
        Ok(task)
    }
}

/// Converts a batch. A large one takes several requests, so it's checked first: a mistake near its end mustn't leave
/// the earlier tasks behind.
pub(crate) fn to_new_tasks(batch: Vec<TaskOptions>) -> Result<Vec<NewTask>> {
    let tasks: Vec<NewTask> = batch
        .into_iter()
        .map(TaskOptions::into_new_task)
        .collect::<Result<_>>()?;

    for task in tasks.iter().skip(CreateTasks::chunk(tasks.iter())) {
        // The library checks the paths of the whole batch up front, once it has resolved them.
        let mut without_paths = task.clone();
        without_paths.touches.clear();
        CreateTasks::new(vec![without_paths]).validate()?;
    }
    Ok(tasks)
}

/// Raises `InvalidInput` unless a task can have this tag.
#[pyfunction]
pub(crate) fn check_tag(py: Python<'_>, tag: &str) -> PyResult<()> {
    let request = CreateTasks::new(vec![NewTask::titled("Any task").tag(tag)]);
    request.validate().map_err(|error| raise(py, error))
}

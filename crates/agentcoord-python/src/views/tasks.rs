//! A read-only view of the task queue.

use std::sync::Arc;

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::record::FailedAttemptRecord;
use agentcoord::core::task::{Task, TaskDetail, TaskFilter, TaskStatus};
use agentcoord::core::workflow::{CallLogRecord, SavedStep, StepKind, TaskMessage};
use agentcoord::flow::{Pause, TaskScope};
use agentcoord::session::ReopeningClient;
use agentcoord::workflow::{Wait, WaitCause};
use pyo3::prelude::*;
use pyo3::types::PyDict;
use tokio::sync::Mutex;

use super::paging::collect_pages;
use crate::call::Call;
use crate::convert::moment;
use crate::interpreter::{from_list, to_object};
use crate::record::{Object, fields, list_of, record};
use crate::runtime::Owned;
use crate::session::Session;

/// Reads tasks.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Tasks {
    session: Py<Session>,
}

#[pymethods]
impl Tasks {
    #[new]
    fn new(py: Python<'_>, session: Py<Session>) -> PyResult<Py<Self>> {
        to_object(py, Self { session })
    }

    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    fn list(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] statuses: Vec<String>,
        #[pyo3(from_py_with = from_list)] tags: Vec<String>,
        group: Option<String>,
        claimed_by: Option<String>,
        text: Option<String>,
        limit: Option<i64>,
    ) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            // A group has its own lists, so it's the better one to filter by.
            let (listed_tags, other_tags) = match group {
                Some(name) => (vec![TaskScope::Group(name).to_tag()?], tags),
                None => (tags, Vec::new()),
            };
            let has_other_tag =
                &|task: &Task| other_tags.is_empty() || other_tags.iter().any(|tag| task.tags.contains(tag));

            let filter = &TaskFilter {
                statuses: statuses
                    .iter()
                    .map(|word| TaskStatus::parse(word))
                    .collect::<Result<_, _>>()?,
                tags: listed_tags,
                claimed_by,
                text,
                ..TaskFilter::default()
            };

            let store = &client.store().await?;
            let read_page = |cursor, limit| async move {
                let filter = TaskFilter {
                    limit,
                    cursor,
                    ..filter.clone()
                };
                store.list_tasks_where(&filter, has_other_tag).await
            };
            Ok(collect_pages(limit, read_page).await?)
        };
        Ok(Call::with_conversion(work, |py, tasks| list_of(py, tasks, task_record)))
    }

    fn find(&self, py: Python<'_>, key: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        Ok(Call::new(async move { Ok(client.find_task(&key).await?) }))
    }

    fn get(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let id = IdPrefix::parse("id", &id)?;
            let store = client.store().await?;
            let detail = store.tasks().show(&id).await?;
            let log = store.call_log(&detail.task.id).await?;
            let running_step = store.running_step(&detail.task).await?;
            let unread = store.unread_messages(&detail.task.id).await?;
            Ok((detail, log, running_step, unread))
        };
        Ok(Call::with_conversion(work, detail_record))
    }

    fn steps(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let store = client.store().await?;
            let task = store.tasks().find(&IdPrefix::parse("id", &id)?).await?;
            Ok(store.saved_steps(&task.id).await?)
        };
        Ok(Call::with_conversion(work, |py, steps| list_of(py, steps, step_record)))
    }

    fn pauses(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move { Ok(client.pauses().await?) };
        Ok(Call::with_conversion(work, |py, pauses| {
            list_of(py, pauses, pause_record)
        }))
    }

    fn watch(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let sessions = self.session.get().usable(py)?.sessions.clone();
        let client = self.session.get().waiting_client(py)?;
        Ok(Call::new(async move {
            let watch = client.watch_task(&id).await?;
            Ok(TaskWatch {
                stream: Owned::new((sessions, Arc::new(Mutex::new(watch)))),
            })
        }))
    }
}

/// A stream of one task's states.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct TaskWatch {
    stream: Owned<(ReopeningClient, Arc<Mutex<agentcoord::task::TaskWatch>>)>,
}

#[pymethods]
impl TaskWatch {
    /// Waits for the next state. Returns `None` after the one in which the task finished.
    fn next(&self, py: Python<'_>) -> PyResult<Call> {
        let (sessions, watch) = self.stream.get(py)?.clone();
        let work = async move {
            let mut watch = watch.lock().await;
            tokio::select! {
                biased;
                task = watch.next() => Ok(task?),
                // The watch itself only notices if the session that it started in is closed.
                () = sessions.closed() => Err(sessions.current().stale_session_error().into()),
            }
        };
        Ok(Call::with_conversion(work, |py, task| match task {
            Some(task) => task_record(py, task),
            None => Ok(py.None()),
        }))
    }
}

fn task_fields(py: Python<'_>, task: Task) -> PyResult<Bound<'_, PyDict>> {
    let stored = task.record;
    let wait = stored.facts().wait();
    let start = match &wait {
        // The time is only when the wait runs out.
        Some(wait) if wait.cause != WaitCause::Sleep => None,
        _ => task.next_attempt_at.or(stored.not_before),
    };
    let max_attempts = match (stored.has_default_attempts, stored.attempt) {
        (Some(true), 0) => agentcoord::core::limits::LIBRARY_ATTEMPTS,
        _ => stored.max_attempts,
    };
    let (key, parent_id) = match stored.facts().origin() {
        Some(origin) => (None, Some(origin.task)),
        None if stored.facts().cleanup_of().is_some() => (None, None),
        None => (stored.key.as_deref(), None),
    };

    Ok(fields!(
        py,
        id = task.key,
        title = &stored.title,
        status = stored.status.word(),
        priority = stored.priority,
        tags = stored.tags.clone(),
        group = stored.facts().group(),
        requires = &stored.requires,
        touches = stored
            .touches
            .iter()
            .flatten()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        key = key,
        parent_id = parent_id,
        cleanup_of = stored.facts().cleanup_of(),
        waiting_for = wait.map(|wait| wait_record(py, wait)).transpose()?,
        attempt = stored.attempt,
        max_attempts = max_attempts,
        created_by = stored.created_by,
        created_at = moment(stored.created_at),
        scheduled_for = start.filter(|_| stored.status == TaskStatus::Scheduled).map(moment),
        claimed_by = stored.name,
        lease_until = task.deadline_at.map(moment),
        finished_at = stored.completed_at.map(moment),
        note = stored.note,
        progress = stored.progress,
        percent = stored.percent,
        state = task.state,
        error = stored.error,
    ))
}

fn task_record(py: Python<'_>, task: Task) -> PyResult<Object> {
    record("TaskInfo", &task_fields(py, task)?)
}

fn pause_record(py: Python<'_>, pause: Pause) -> PyResult<Object> {
    let (tag, group) = match pause.scope() {
        TaskScope::Tag(tag) => (Some(tag), None),
        TaskScope::Group(name) => (None, Some(name)),
        _ => (None, None),
    };
    let since = moment(pause.since);
    let fields = fields!(
        py,
        tag = tag,
        group = group,
        by = pause.by,
        reason = pause.reason,
        since = since
    );
    record("Pause", &fields)
}

fn detail_record(
    py: Python<'_>,
    (detail, log, running_step, unread): (TaskDetail, CallLogRecord, Option<String>, Vec<TaskMessage>),
) -> PyResult<Object> {
    let site = log.failure_site(&detail.task);
    let fields = fields!(
        py,
        description = detail.description,
        payload = detail.payload,
        arguments = detail.arguments,
        result = detail.result,
        warnings = log.list_warnings(&detail.task, unread.len()),
        error_step = site.step,
        error_location = site.location,
        running_step = running_step,
        unread_messages = Vec::from_iter(unread.into_iter().map(|message| message.json)),
        depends_on = detail.depends_on.into_iter().map(|task| task.key).collect::<Vec<_>>(),
        failed_attempts = list_of(py, detail.failed_attempts, attempt_record)?,
    );
    if let Some(error) = detail.result_error {
        fields.set_item("_result_error", error)?;
    }
    fields.update(task_fields(py, detail.task)?.as_mapping())?;
    record("TaskDetail", &fields)
}

fn wait_record(py: Python<'_>, wait: Wait) -> PyResult<Object> {
    let approval = match &wait.cause {
        WaitCause::Approval(id) => Some(id),
        _ => None,
    };
    record(
        "Wait",
        &fields!(
            py,
            step = wait.step,
            kind = wait.cause.word(),
            approval_id = approval,
            others = wait.others
        ),
    )
}

fn step_record(py: Python<'_>, step: SavedStep) -> PyResult<Object> {
    let is_finished = step.value.is_some();
    let method = step.kind.word();
    let (result, approval, subtasks) = match step.kind {
        StepKind::Step { .. } => (step.value, None, Vec::new()),
        StepKind::Approval => (None, step.targets.into_iter().next(), Vec::new()),
        StepKind::Subtasks { .. } => (None, None, step.targets),
        _ => (step.message().map(str::to_owned), None, Vec::new()),
    };

    let fields = fields!(
        py,
        name = step.name,
        kind = method,
        is_finished = is_finished,
        saved_at = moment(step.saved_at),
        result = result,
        approval_id = approval,
        subtask_ids = subtasks,
        topic = step.topic,
        is_withdrawn = step.withdrawn_after.is_some(),
    );
    record("SavedStep", &fields)
}

fn attempt_record(py: Python<'_>, attempt: FailedAttemptRecord) -> PyResult<Object> {
    let fields = fields!(
        py,
        attempt = attempt.attempt,
        at = moment(attempt.at),
        agent = attempt.name,
        reason = attempt.reason,
        crashed = attempt.crashed == Some(true),
    );
    record("FailedAttempt", &fields)
}

//! A read-only view of the task queue.

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::record::FailedAttemptRecord;
use agentcoord::core::task::{Task, TaskDetail, TaskFilter, TaskStatus};
use pyo3::prelude::*;
use pyo3::types::PyDict;

use super::paging::collect_pages;
use crate::call::Call;
use crate::convert::moment;
use crate::interpreter::{from_list, to_object};
use crate::record::{Object, fields, list_of, record};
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

    fn list(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] statuses: Vec<String>,
        #[pyo3(from_py_with = from_list)] tags: Vec<String>,
        claimed_by: Option<String>,
        text: Option<String>,
        limit: Option<i64>,
    ) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let filter = &TaskFilter {
                statuses: statuses
                    .iter()
                    .map(|word| TaskStatus::parse(word))
                    .collect::<Result<_, _>>()?,
                tags,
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
                store.tasks().list(&filter).await
            };
            Ok(collect_pages(limit, read_page).await?)
        };
        Ok(Call::with_conversion(work, |py, tasks| list_of(py, tasks, task_record)))
    }

    fn get(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let id = IdPrefix::parse("id", &id)?;
            Ok(client.store().await?.tasks().show(&id).await?)
        };
        Ok(Call::with_conversion(work, detail_record))
    }
}

fn task_fields(py: Python<'_>, task: Task) -> PyResult<Bound<'_, PyDict>> {
    let stored = task.record;
    let start = task.next_attempt_at.or(stored.not_before);

    Ok(fields!(
        py,
        id = task.key,
        title = stored.title,
        status = stored.status.word(),
        priority = stored.priority,
        tags = stored.tags,
        requires = stored.requires,
        touches = stored
            .touches
            .iter()
            .flatten()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        key = stored.key,
        attempt = stored.attempt,
        max_attempts = stored.max_attempts,
        created_by = stored.created_by,
        created_at = moment(stored.created_at),
        scheduled_for = start.filter(|_| stored.status == TaskStatus::Scheduled).map(moment),
        claimed_by = stored.name,
        lease_until = task.deadline_at.map(moment),
        finished_at = stored.completed_at.map(moment),
        note = stored.note,
        percent = stored.percent,
        error = stored.error,
    ))
}

fn task_record(py: Python<'_>, task: Task) -> PyResult<Object> {
    record("TaskInfo", &task_fields(py, task)?)
}

fn detail_record(py: Python<'_>, detail: TaskDetail) -> PyResult<Object> {
    let fields = fields!(
        py,
        description = detail.description,
        payload = detail.payload,
        result = detail.result,
        depends_on = detail.depends_on.into_iter().map(|task| task.key).collect::<Vec<_>>(),
        failed_attempts = list_of(py, detail.failed_attempts, attempt_record)?,
    );
    fields.update(task_fields(py, detail.task)?.as_mapping())?;
    record("TaskDetail", &fields)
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

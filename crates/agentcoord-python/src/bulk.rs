//! Cancels or retries many tasks.

use agentcoord::flow::TaskSelection;
use agentcoord::{Error, Result};
use pyo3::prelude::*;

use crate::call::Call;
use crate::convert::scope;
use crate::session::Session;

#[pyfunction]
pub(crate) fn cancel_tasks(
    py: Python<'_>,
    session: &Session,
    tag: Option<String>,
    group: Option<String>,
    error: Option<String>,
    reason: Option<String>,
) -> PyResult<Call> {
    let writer = session.writer(py)?;
    Ok(writer.call(move |client| async move { Ok(client.cancel_tasks(select(tag, group, error)?, reason).await?) }))
}

#[pyfunction]
pub(crate) fn retry_tasks(
    py: Python<'_>,
    session: &Session,
    tag: Option<String>,
    group: Option<String>,
    error: Option<String>,
) -> PyResult<Call> {
    let writer = session.writer(py)?;
    Ok(writer.call(move |client| async move { Ok(client.retry_tasks(select(tag, group, error)?).await?) }))
}

fn select(tag: Option<String>, group: Option<String>, error: Option<String>) -> Result<TaskSelection> {
    // A variable that happens to be `None` mustn't select every task.
    if tag.is_none() && group.is_none() && error.is_none() {
        return Err(Error::invalid(
            "tag",
            "None",
            "a `tag`, `group` or `error` that selects the tasks",
        ));
    }

    let selection = TaskSelection::new(scope(tag, group)?);
    Ok(match error {
        Some(text) => selection.error(text),
        None => selection,
    })
}

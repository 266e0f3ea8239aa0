//! A claimed task.

use std::sync::Arc;

use agentcoord::core::task::CompleteTask;
use agentcoord::{CoordinationClient, Failure as Reason};
use pyo3::prelude::*;

use crate::call::Call;
use crate::duration::seconds;
use crate::runtime::Owned;

struct Claim {
    client: CoordinationClient,
    task: Arc<agentcoord::Task>,
}

/// A claimed task. It stays claimed until it is ended, its lease ends, or the session ends.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Task {
    claim: Owned<Claim>,
    #[pyo3(get)]
    id: String,
    #[pyo3(get)]
    title: String,
    #[pyo3(get)]
    description: Option<String>,
    /// JSON text.
    #[pyo3(get)]
    payload: Option<String>,
    #[pyo3(get)]
    tags: Vec<String>,
    #[pyo3(get)]
    priority: u8,
    #[pyo3(get)]
    attempt: u32,
}

impl Task {
    pub(crate) fn new(client: CoordinationClient, task: agentcoord::Task) -> Self {
        let detail = task.detail();
        Self {
            id: task.id().to_owned(),
            title: task.title().to_owned(),
            description: detail.description.clone(),
            payload: detail.payload.clone(),
            tags: detail.task.tags.clone(),
            priority: detail.task.priority,
            attempt: task.attempt(),
            claim: Owned::new(Claim {
                client,
                task: Arc::new(task),
            }),
        }
    }

    /// Returns the task for the library.
    pub(crate) fn claimed(&self, py: Python<'_>) -> PyResult<Arc<agentcoord::Task>> {
        Ok(Arc::clone(&self.claim.get(py)?.task))
    }
}

#[pymethods]
impl Task {
    /// Completes the task with a result as JSON text, which is stored unchanged.
    fn complete(&self, py: Python<'_>, result: Option<String>) -> PyResult<Call> {
        let Claim { client, task } = self.claim.get(py)?;
        let (client, id) = (client.clone(), task.detail().task.id.clone());
        // `Task::complete` would encode the text as JSON once more.
        let body = CompleteTask::new(task.id().to_owned(), id, task.token(), result);
        Ok(Call::new(async move { Ok(client.run(body).await.map(drop)?) }))
    }

    fn fail(&self, py: Python<'_>, reason: String, retry: bool) -> PyResult<Call> {
        let task = self.claimed(py)?;
        let reason = if retry {
            Reason::retry(reason)
        } else {
            Reason::fatal(reason)
        };
        Ok(Call::new(async move { Ok(task.fail(reason).await.map(drop)?) }))
    }

    fn release(&self, py: Python<'_>) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move { Ok(task.release().await?) }))
    }

    fn progress(&self, py: Python<'_>, note: String, percent: Option<u8>) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(async move { Ok(task.progress(note, percent).await?) }))
    }

    fn extend(&self, py: Python<'_>, lease: f64) -> PyResult<Call> {
        let task = self.claimed(py)?;
        Ok(Call::new(
            async move { Ok(task.extend(seconds("lease", lease)?).await?) },
        ))
    }
}

//! What a task's steps emit, for Python to read in batches.

use std::sync::Arc;

use agentcoord::ReopeningClient;
use agentcoord::task::Chunk;
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::record::{Object, fields, list_of, record};
use crate::runtime::Owned;
use crate::session::Session;

/// Starts reading a task's stream, from the start or after a cursor.
#[pyfunction]
pub(crate) fn open_stream(py: Python<'_>, session: &Session, id: String, after: Option<String>) -> PyResult<Call> {
    let sessions = session.usable(py)?.sessions.clone();
    let client = session.waiting_client(py)?;
    Ok(Call::new(async move {
        let stream = client.stream(&id, after.as_deref()).await?;
        Ok(TaskStream {
            stream: Owned::new((sessions, Arc::new(Mutex::new(stream)))),
        })
    }))
}

/// One task's chunks.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct TaskStream {
    stream: Owned<(ReopeningClient, Arc<Mutex<agentcoord::task::TaskStream>>)>,
}

#[pymethods]
impl TaskStream {
    /// Waits for more chunks. Returns none once the task has finished.
    fn next(&self, py: Python<'_>) -> PyResult<Call> {
        let (sessions, stream) = self.stream.get(py)?.clone();
        let work = async move {
            let mut stream = stream.lock().await;
            tokio::select! {
                biased;
                chunks = stream.next_batch() => Ok(chunks?),
                // The stream itself only notices if the session that it started in is closed.
                () = sessions.closed() => Err(sessions.current().stale_session_error().into()),
            }
        };
        Ok(Call::with_conversion(work, |py, chunks: Vec<Chunk>| {
            list_of(py, chunks, chunk_record)
        }))
    }
}

fn chunk_record(py: Python<'_>, chunk: Chunk) -> PyResult<Object> {
    let kind = chunk.kind.word();
    let fields = fields!(
        py,
        cursor = chunk.cursor,
        kind = kind,
        step = chunk.step,
        _json = chunk.json
    );
    record("Chunk", &fields)
}

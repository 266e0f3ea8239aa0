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
            stream: Owned::new((
                sessions,
                Arc::new(Mutex::new(Reader {
                    stream,
                    ready: Vec::new(),
                })),
            )),
        })
    }))
}

/// One task's chunks.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct TaskStream {
    stream: Owned<(ReopeningClient, Arc<Mutex<Reader>>)>,
}

struct Reader {
    stream: agentcoord::task::TaskStream,
    /// Chunks stay here until Python takes them, so that a cancelled wait loses none.
    ready: Vec<Chunk>,
}

impl Reader {
    async fn fill(&mut self) -> agentcoord::Result<bool> {
        if self.ready.is_empty() {
            self.ready = self.stream.next_batch().await?;
        }
        Ok(!self.ready.is_empty())
    }
}

#[pymethods]
impl TaskStream {
    /// Waits until there are chunks to take. Returns false once the task has finished, and there are no more.
    fn wait(&self, py: Python<'_>) -> PyResult<Call> {
        let (sessions, reader) = self.stream.get(py)?.clone();
        Ok(Call::new(async move {
            let mut reader = reader.lock().await;
            tokio::select! {
                biased;
                is_ready = reader.fill() => Ok(is_ready?),
                // The stream itself only notices if the session that it started in is closed.
                () = sessions.closed() => Err(sessions.current().stale_session_error().into()),
            }
        }))
    }

    /// Returns the chunks that were waited for. There are none if another wait has begun since.
    fn take(&self, py: Python<'_>) -> PyResult<Object> {
        let reader = self.stream.get(py)?.1.try_lock();
        let chunks = reader.map(|mut reader| std::mem::take(&mut reader.ready));
        list_of(py, chunks.unwrap_or_default(), chunk_record)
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

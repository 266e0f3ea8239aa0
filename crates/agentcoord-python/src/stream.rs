//! What a task's steps emit, for Python to read in batches.

use std::sync::Arc;

use agentcoord::session::ReopeningClient;
use agentcoord::task::Chunk;
use agentcoord::{CoordinationClient, Error};
use pyo3::prelude::*;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use crate::call::Call;
use crate::convert::time_limit;
use crate::interpreter::{to_object, without_collector};
use crate::record::{Object, fields, list_of, record};
use crate::runtime::Owned;
use crate::session::Session;

/// One task's chunks.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct TaskStream {
    stream: Owned<(ReopeningClient, Arc<Mutex<Reader>>)>,
    is_closed: Owned<watch::Sender<bool>>,
}

struct Reader {
    client: CoordinationClient,
    id: String,
    after: Option<String>,
    /// Opens the stream in the background, so that a wait that times out doesn't have to start again.
    opening: JoinSet<agentcoord::Result<agentcoord::task::TaskStream>>,
    stream: Option<agentcoord::task::TaskStream>,
    /// Chunks stay here until Python takes them, so that a cancelled wait loses none.
    ready: Vec<Chunk>,
}

impl Reader {
    async fn fill(&mut self) -> agentcoord::Result<bool> {
        if self.stream.is_none() && self.opening.is_empty() {
            let (client, id, after) = (self.client.clone(), self.id.clone(), self.after.clone());
            self.opening
                .spawn(async move { client.stream(&id, after.as_deref()).await });
        }
        if let Some(opened) = self.opening.join_next().await {
            self.stream = Some(opened.map_err(|panic| Error::backend("could not open the stream", panic))??);
        }

        if self.ready.is_empty()
            && let Some(stream) = &mut self.stream
        {
            self.ready = stream.next_batch().await?;
        }
        Ok(!self.ready.is_empty())
    }
}

#[pymethods]
impl TaskStream {
    /// Prepares to read a task's stream, from the start or after a cursor.
    #[new]
    fn new(py: Python<'_>, session: &Session, id: String, after: Option<String>) -> PyResult<Py<Self>> {
        let sessions = session.usable(py)?.sessions.clone();
        let reader = Reader {
            client: session.waiting_client(py)?,
            id,
            after,
            opening: JoinSet::new(),
            stream: None,
            ready: Vec::new(),
        };
        let stream = Self {
            stream: Owned::new((sessions, Arc::new(Mutex::new(reader)))),
            is_closed: Owned::new(watch::Sender::new(false)),
        };
        to_object(py, stream)
    }

    /// Waits until there are chunks to take. Returns false if there won't be any more, or `None` after the timeout.
    fn wait(&self, py: Python<'_>, timeout: f64) -> PyResult<Call> {
        let (sessions, reader) = self.stream.get(py)?.clone();
        let mut closing = self.is_closed.get(py)?.subscribe();
        Ok(Call::new(async move {
            let timeout = time_limit("timeout", timeout)?;
            tokio::select! {
                biased;
                _ = closing.wait_for(|is_closed| *is_closed) => Ok(Some(false)),
                is_ready = async { reader.lock().await.fill().await } => Ok(Some(is_ready?)),
                // The stream itself only notices if the session that it started in is closed.
                () = sessions.closed() => Err(sessions.current().stale_session_error().into()),
                () = tokio::time::sleep(timeout) => Ok(None),
            }
        }))
    }

    /// Ends any wait. This does nothing in a forked child.
    fn close(&self, py: Python<'_>) {
        if let Ok(is_closed) = self.is_closed.get(py) {
            is_closed.send_replace(true);
        }
    }

    /// Returns the chunks that were waited for. There are none if another wait has begun since.
    fn take(&self, py: Python<'_>) -> PyResult<Object> {
        let reader = self.stream.get(py)?.1.try_lock();
        let chunks = reader.map(|mut reader| std::mem::take(&mut reader.ready));
        without_collector(py, || list_of(py, chunks.unwrap_or_default(), chunk_record))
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

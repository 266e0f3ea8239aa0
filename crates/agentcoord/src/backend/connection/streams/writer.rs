//! Sends a run's pages to the backend. In the background, all of a client's tasks share each request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use agentcoord_core::ids::Token;
use agentcoord_core::stream::NewPage;
use agentcoord_core::{Disposition, Result, boxed};
use agentcoord_fs::is_disk_full;
use agentcoord_redis::is_out_of_memory;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::buffer::Buffer;
use super::page::START;
use crate::backend::connection::Connection;

/// The longest that a value waits to be sent.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
const PAGES_PER_REQUEST: usize = 64;

/// One run's end of its task's stream.
pub(crate) struct StreamWriter {
    connection: Connection,
    /// The task's short ID.
    task: String,
    buffer: Mutex<Buffer>,
    is_in_outbox: AtomicBool,
}

/// A client's writers that have something to send, or `None` while the job that sends it isn't running.
#[derive(Debug, Default)]
pub(in crate::backend::connection) struct Outbox(Mutex<Option<Vec<Weak<StreamWriter>>>>);

impl StreamWriter {
    /// Starts the stream of a task that doesn't have one.
    pub(crate) fn start(connection: &Connection, task: &str, token: Token) -> Arc<Self> {
        Self::new(connection, task, Buffer::new(token.0))
    }

    /// Continues a task's stream, and resets any step that isn't among the `saved` ones, which are in order.
    #[boxed]
    pub(crate) async fn resume(
        connection: &Connection,
        task: &str,
        token: Token,
        saved: &[String],
    ) -> Result<Arc<Self>> {
        let last = connection.read_last_page(task).await?;
        let mut streamed = last.as_ref().map(|page| page.steps.clone()).unwrap_or_default();

        if streamed.iter().any(|step| !saved.contains(step)) {
            streamed.clear();
            for page in connection.read_pages_from(task, START).await? {
                page.track_steps(&mut streamed);
            }
            // Their values may be in pages that are lost by now, but that a reader has seen.
            let inherited = last.iter().flat_map(|page| &page.steps[..page.inherited]);
            streamed.extend(Vec::from_iter(
                inherited.filter(|step| !streamed.contains(step)).cloned(),
            ));
        }

        let writer = Self::new(
            connection,
            task,
            Buffer::resume(token.0, last.as_ref(), &streamed, saved),
        );
        writer.send_soon();
        Ok(writer)
    }

    fn new(connection: &Connection, task: &str, buffer: Buffer) -> Arc<Self> {
        Arc::new(Self {
            connection: connection.waiting_until(None),
            task: task.to_owned(),
            buffer: Mutex::new(buffer),
            is_in_outbox: AtomicBool::new(false),
        })
    }

    pub(crate) fn push_value(self: &Arc<Self>, step: &str, json: String) {
        self.buffer.lock().push_value(step, json);
        self.send_soon();
    }

    pub(crate) fn record_start(self: &Arc<Self>, step: &str) {
        self.buffer.lock().reset(step);
        self.send_soon();
    }

    pub(crate) fn record_failure(self: &Arc<Self>, step: &str) {
        self.buffer.lock().record_failure(step);
        self.send_soon();
    }

    /// Records that a step's function has returned. Returns whether it has emitted anything.
    pub(crate) fn record_saving(&self, step: &str) -> bool {
        self.buffer.lock().record_saving(step)
    }

    pub(crate) fn record_saved(&self, step: &str) {
        self.buffer.lock().record_saved(step);
    }

    /// Ends the run's part of the stream. Call [`StreamWriter::flush`] afterwards.
    pub(crate) fn close(&self) {
        self.buffer.lock().close();
    }

    /// Waits until everything so far has been stored, or has been replaced with a gap. This waits out an outage.
    pub(crate) async fn flush(self: &Arc<Self>) -> Result<()> {
        self.buffer.lock().seal();

        let mut retries = self.connection.retry_limit();
        while self.buffer.lock().first_unstored().is_some() {
            if let Err(error) = send_next_pages(&self.connection, std::slice::from_ref(self)).await {
                retries.wait_or_fail(error).await?;
            }
        }
        Ok(())
    }

    fn send_soon(self: &Arc<Self>) {
        if self.buffer.lock().is_stored() || self.is_in_outbox.swap(true, Ordering::AcqRel) {
            return;
        }

        let mut outbox = self.connection.outbox().0.lock();
        if let Some(writers) = &mut *outbox {
            return writers.push(Arc::downgrade(self));
        }

        match self.connection.spawn_background(|own| Box::pin(empty_outbox(own))) {
            Ok(()) => *outbox = Some(vec![Arc::downgrade(self)]),
            Err(error) => tracing::debug!(%error, "a task's stream will only be sent when its steps end"),
        }
    }
}

impl Connection {
    fn outbox(&self) -> &Outbox {
        &self.inner.shared.outbox
    }
}

impl Outbox {
    /// Takes the writers. If there are none, the job has to exit.
    fn take(&self) -> Option<Vec<Arc<StreamWriter>>> {
        let mut outbox = self.0.lock();
        let writers = outbox.take().filter(|writers| !writers.is_empty())?;
        *outbox = Some(Vec::new());
        Some(writers.iter().filter_map(Weak::upgrade).collect())
    }
}

async fn empty_outbox(connection: Connection) {
    while let Some(writers) = connection.outbox().take() {
        let next_round = Instant::now() + SEND_INTERVAL;
        for writer in &writers {
            writer.is_in_outbox.store(false, Ordering::Release);
            // During an outage, one growing page is cheaper than many small ones.
            let mut buffer = writer.buffer.lock();
            if buffer.first_unstored().is_none() {
                buffer.seal();
            }
        }

        // Whatever fails is sent again in the next round.
        let batches = writers.chunks(PAGES_PER_REQUEST);
        drop(join_all(batches.map(|batch| send_next_pages(&connection, batch))).await);
        for writer in writers {
            writer.send_soon();
        }
        sleep_until(next_round).await;
    }
}

/// Tries once to store the next page of each writer. Two calls may send the same page, which does no harm.
///
/// # Errors
/// Fails if it's worth sending the same pages again.
#[boxed]
async fn send_next_pages(connection: &Connection, writers: &[Arc<StreamWriter>]) -> Result<()> {
    let mut pages = Vec::new();
    let mut sent = Vec::new();
    for writer in writers {
        if let Some(page) = writer.buffer.lock().first_unstored() {
            let has_values = page.has_values();
            sent.push((writer, page.id, has_values));
            pages.push(NewPage {
                task: writer.task.clone(),
                page: page.encode()?,
                has_values,
            });
        }
    }
    if pages.is_empty() {
        return Ok(());
    }

    let batch_has_values = pages.iter().any(|page| page.has_values);
    let refusal = match connection.append_pages(pages).await {
        Ok(()) => None,
        Err(error) if is_out_of_memory(&error) || is_disk_full(&error) => Some(error),
        Err(error) if error.disposition() == Disposition::Permanent => Some(error),
        Err(error) => return Err(error),
    };

    for (writer, id, has_values) in sent {
        match &refusal {
            Some(error) if has_values => {
                tracing::warn!(task = writer.task, %error, "the task's stream has a gap");
                writer.buffer.lock().record_refusal(id);
            }
            // The other pages may have been the reason.
            Some(_) if batch_has_values => {}
            // If not even a gap can be stored, the next page shows that this one is missing.
            Some(_) | None => writer.buffer.lock().record_stored(id),
        }
    }
    Ok(())
}

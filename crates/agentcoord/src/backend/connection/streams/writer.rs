//! Sends a run's pages to the backend. In the background, all of a client's tasks share each request.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::ids::Token;
use agentcoord_core::stream::{NewPage, PageId};
use agentcoord_core::{Disposition, Result, boxed};
use agentcoord_redis::is_out_of_memory;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep_until};

use crate::backend::connection::Connection;
use crate::backend::connection::stream_pages::buffer::Buffer;
use crate::backend::connection::stream_pages::outbox::Outgoing;
use crate::backend::connection::stream_pages::page::START;

/// The longest that a value waits to be sent.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
const PAGES_PER_REQUEST: usize = 64;

/// One run's end of its task's stream.
#[derive(Clone)]
pub(crate) struct StreamWriter {
    connection: Connection,
    outgoing: Arc<Outgoing>,
}

impl StreamWriter {
    /// Starts the stream of a task that doesn't have one.
    pub(crate) fn start(connection: &Connection, task: &str, token: Token) -> Self {
        Self::new(connection, task, Buffer::new(token.0))
    }

    /// Continues a task's stream, and resets any step that isn't among the `saved` ones, which are in order.
    #[boxed]
    pub(crate) async fn resume(connection: &Connection, task: &str, token: Token, saved: &[String]) -> Result<Self> {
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

        let mut buffer = Buffer::resume(token.0, last.as_ref(), &streamed, saved);
        if let Some(last) = last.filter(|page| page.id.number > 1) {
            let last_run = connection
                .read_pages_from(task, PageId { number: 1, ..last.id })
                .await?;
            if (last_run.len() as u64) < last.id.number {
                buffer.record_lost_pages();
            }
        }

        let writer = Self::new(connection, task, buffer);
        writer.send_soon();
        Ok(writer)
    }

    fn new(connection: &Connection, task: &str, buffer: Buffer) -> Self {
        Self {
            connection: connection.waiting_until(None),
            outgoing: Arc::new(Outgoing::new(task, buffer)),
        }
    }

    pub(crate) fn push_value(&self, step: &str, json: String) {
        self.outgoing.buffer.lock().push_value(step, json);
        self.send_soon();
    }

    pub(crate) fn record_start(&self, step: &str) {
        self.outgoing.buffer.lock().reset(step);
        self.send_soon();
    }

    pub(crate) fn record_failure(&self, step: &str) {
        self.outgoing.buffer.lock().record_failure(step);
        self.send_soon();
    }

    pub(crate) fn withdraw(&self, step: &str) {
        self.outgoing.buffer.lock().withdraw(step);
        self.send_soon();
    }

    /// Records that a step's function has returned. Returns whether the stream has to be stored before its result.
    pub(crate) fn record_saving(&self, step: &str) -> bool {
        self.outgoing.buffer.lock().record_saving(step)
    }

    pub(crate) fn record_saved(&self, step: &str) {
        self.outgoing.buffer.lock().record_saved(step);
    }

    /// Ends the run's part of the stream. Call [`StreamWriter::flush`] afterwards.
    pub(crate) fn close(&self) {
        self.outgoing.buffer.lock().close();
    }

    /// Waits until everything so far has been stored, or has been replaced with a gap. This waits out an outage.
    pub(crate) async fn flush(&self) -> Result<()> {
        self.outgoing.buffer.lock().seal();

        let mut retries = self.connection.retry_limit();
        while self.outgoing.buffer.lock().first_unstored().is_some() {
            if let Err(error) = send_next_pages(&self.connection, std::slice::from_ref(&self.outgoing)).await {
                retries.wait_or_fail(error).await?;
            }
        }
        Ok(())
    }

    fn send_soon(&self) {
        send_soon(&self.connection, &self.outgoing);
    }
}

fn send_soon(connection: &Connection, stream: &Arc<Outgoing>) {
    connection.inner.shared.outbox.add(stream, || {
        let started = connection.spawn_background(empty_outbox);
        started
            .inspect_err(|error| tracing::debug!(%error, "a task's stream will only be sent when its steps end"))
            .is_ok()
    });
}

#[boxed]
async fn empty_outbox(connection: Connection) {
    while let Some(streams) = connection.inner.shared.outbox.take() {
        let next_round = Instant::now() + SEND_INTERVAL;
        for stream in &streams {
            // During an outage, one growing page is cheaper than many small ones.
            let mut buffer = stream.buffer.lock();
            if buffer.first_unstored().is_none() {
                buffer.seal();
            }
        }

        // Whatever fails is sent again in the next round.
        let batches = streams.chunks(PAGES_PER_REQUEST);
        drop(join_all(batches.map(|batch| send_next_pages(&connection, batch))).await);
        for stream in streams {
            send_soon(&connection, &stream);
        }
        sleep_until(next_round).await;
    }
}

/// Tries once to store the next page of each stream. Two calls may send the same page, which does no harm.
///
/// # Errors
/// Fails if it's worth sending the same pages again.
#[boxed]
async fn send_next_pages(connection: &Connection, streams: &[Arc<Outgoing>]) -> Result<()> {
    let mut pages = Vec::new();
    let mut sent = Vec::new();
    for stream in streams {
        if let Some(page) = stream.buffer.lock().first_unstored() {
            let has_values = page.has_values();
            sent.push((stream, page.id, has_values));
            pages.push(NewPage {
                task: stream.task.clone(),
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
        Err(error) if is_out_of_memory(&error) => Some(error),
        Err(error) if error.disposition() == Disposition::Permanent => Some(error),
        Err(error) => return Err(error),
    };

    for (stream, id, has_values) in sent {
        match &refusal {
            Some(error) if has_values => {
                tracing::warn!(task = stream.task, %error, "the task's stream has a gap");
                stream.buffer.lock().record_refusal(id);
            }
            // The other pages may have been the reason.
            Some(_) if batch_has_values => {}
            // If not even a gap can be stored, the next page shows that this one is missing.
            Some(_) | None => stream.buffer.lock().record_stored(id),
        }
    }
    Ok(())
}

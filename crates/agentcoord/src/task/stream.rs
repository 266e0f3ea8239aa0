//! Reads what a task's steps emit, until the task finishes.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::{Result, boxed};
use futures_util::{Stream, StreamExt};

use crate::backend::connection::stream_pages::chunk::Chunk;
use crate::backend::connection::streams::StreamReader;
use crate::messaging::updates::Updates;
use crate::session::{CloseSignal, CoordinationClient};

impl CoordinationClient {
    /// Returns what a task's steps [emit](crate::Task::emit), from the start or `after` a chunk's cursor.
    ///
    /// ```
    /// use agentcoord::task::ChunkKind;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let created = coord.create_task("Say hello").await?;
    /// let mut stream = coord.stream(created.id(), None).await?;
    /// # let worker = coord.worker([]).until_empty();
    /// # worker.run(async |task| Ok(task.step("reply", async || task.emit("Hi")).await?)).await?;
    ///
    /// let mut text = String::new();
    /// while let Some(chunk) = stream.next().await? {
    ///     match chunk.kind {
    ///         ChunkKind::Value => text += &chunk.value::<String>()?,
    ///         ChunkKind::Reset => text.clear(),
    ///         _ => text += "…",
    ///     }
    /// }
    /// # assert_eq!(text, "Hi");
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound`, `Invalid` or `Ambiguous` for a bad ID, `Invalid` if `after` isn't a cursor, or `Unavailable` if the
    /// backend is unreachable.
    pub async fn stream(&self, id: impl AsRef<str>, after: Option<&str>) -> Result<TaskStream> {
        self.open_stream(id.as_ref(), after.unwrap_or_default()).await
    }

    #[boxed]
    async fn open_stream(&self, id: &str, after: &str) -> Result<TaskStream> {
        let id = IdPrefix::parse("id", id)?;
        let task = self.store().await?.tasks().find(&id).await?;
        let mut reader = StreamReader::new(self.connection().waiting_until(None), &task);
        reader.skip_to(after)?;

        let next = |(mut reader, mut closing): (StreamReader, CloseSignal)| async move {
            let chunks = closing.run_until_closed(reader.wait_for_chunks()).await;
            (chunks.unwrap_or_else(|| Err(closing.error())), (reader, closing))
        };
        Ok(TaskStream {
            batches: Some(Updates::new(self, (reader, self.close_signal()), next)),
            ready: VecDeque::new(),
        })
    }
}

/// A [`Stream`] of a task's chunks, which ends after the task has finished. It waits out any outage.
#[derive(Debug)]
pub struct TaskStream {
    /// `None` once the stream has ended.
    batches: Option<Updates<Vec<Chunk>>>,
    ready: VecDeque<Chunk>,
}

impl TaskStream {
    /// Waits for the next chunk. Returns `None` once the task has finished, and there are no more.
    ///
    /// # Errors
    /// `Stale` if the session is closed. An error ends the stream.
    ///
    /// # Cancel safety
    /// This method is cancel safe. No chunks are lost if you drop the future.
    pub async fn next(&mut self) -> Result<Option<Chunk>> {
        let _call = self.batches.as_ref().and_then(Updates::begin_call);
        StreamExt::next(self).await.transpose()
    }

    /// Like [`TaskStream::next`], but returns every chunk that has arrived.
    #[doc(hidden)]
    pub async fn next_batch(&mut self) -> Result<Vec<Chunk>> {
        let first = self.next().await?;
        Ok(first.into_iter().chain(self.ready.drain(..)).collect())
    }
}

impl Stream for TaskStream {
    type Item = Result<Chunk>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ready.is_empty()
            && let Some(batches) = &mut self.batches
        {
            match ready!(batches.poll_next_unpin(context)) {
                Some(Ok(chunks)) if !chunks.is_empty() => self.ready = chunks.into(),
                Some(Err(error)) => {
                    self.batches = None;
                    return Poll::Ready(Some(Err(error)));
                }
                _ => self.batches = None,
            }
        }
        Poll::Ready(self.ready.pop_front().map(Ok))
    }
}

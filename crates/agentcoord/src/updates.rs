//! Endless streams: events, messages for an agent, messages of a thread.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use agentcoord_core::{Error, Result};
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use tokio::task::JoinSet;

/// An endless [`Stream`]. After an error, ask again: it continues where it was.
///
/// Dropping the future of [`Updates::next`] loses nothing.
pub struct Updates<T> {
    items: BoxStream<'static, Result<T>>,
}

impl<T> fmt::Debug for Updates<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Updates").finish_non_exhaustive()
    }
}

impl<T: Send + 'static> Updates<T> {
    /// Creates a stream from a source, and a function that returns its next item.
    pub(crate) fn of<S, F>(source: S, next: impl Fn(S) -> F + Send + 'static) -> Self
    where
        S: Send + 'static,
        F: Future<Output = (Result<T>, S)> + Send + 'static,
    {
        let next = move |source| {
            // On a task of its own: a future that is no longer polled would keep its place in the queues of the engine,
            // and stop all other calls of the client.
            let mut item = JoinSet::new();
            item.spawn(next(source));
            async move { item.join_next().await?.ok() }
        };
        Self {
            items: stream::unfold(source, next).fuse().boxed(),
        }
    }

    /// Returns the next item; waits for it.
    ///
    /// # Errors
    /// `Unavailable` when the engine is unreachable for longer than the connection's patience; `Stale` when the session
    /// has ended.
    pub async fn next(&mut self) -> Result<T> {
        self.items
            .next()
            .await
            .unwrap_or_else(|| Err(Error::unavailable("the stream has ended")))
    }
}

impl<T> Stream for Updates<T> {
    type Item = Result<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.items.as_mut().poll_next(context)
    }
}

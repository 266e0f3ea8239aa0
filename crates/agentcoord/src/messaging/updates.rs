//! Endless streams of events, an agent's messages or a thread's messages.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use agentcoord_core::{Error, Result};
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use tokio::task::JoinSet;

use crate::session::{CoordinationClient, Handler, MarkGuard};

/// An endless [`Stream`]. You can keep polling it after an error, and it will pick up where it left off.
pub struct Updates<T> {
    items: BoxStream<'static, Result<T>>,
    /// The handler that opened the stream. It counts as waiting while it's in [`Updates::next`].
    handler: Option<Handler>,
}

impl<T> fmt::Debug for Updates<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Updates").finish_non_exhaustive()
    }
}

impl<T: Send + 'static> Updates<T> {
    /// Creates a stream from a source and a function that fetches the source's next item.
    pub(crate) fn new<S, F>(client: &CoordinationClient, source: S, next: impl Fn(S) -> F + Send + 'static) -> Self
    where
        S: Send + 'static,
        F: Future<Output = (Result<T>, S)> + Send + 'static,
    {
        let next = move |source| {
            // Run this as a separate task. A future that stopped being polled would keep its place in the backend's
            // queues and block all of the client's other calls.
            let mut item = JoinSet::new();
            item.spawn(next(source));
            async move { item.join_next().await?.ok() }
        };
        Self {
            items: stream::unfold(source, next).fuse().boxed(),
            handler: client.calling_handler(),
        }
    }

    pub(crate) fn begin_call(&self) -> Option<MarkGuard> {
        self.handler.clone().map(Handler::begin_call)
    }

    /// Waits for the next item and returns it.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable for longer than the connection's patience, or `Stale` if the session
    /// has ended.
    ///
    /// # Cancel safety
    /// This method is cancel safe. No items are lost if you drop the future.
    pub async fn next(&mut self) -> Result<T> {
        let _call = self.begin_call();
        self.items
            .next()
            .await
            .unwrap_or_else(|| Err(Error::unavailable("the update stream has ended")))
    }
}

impl<T> Stream for Updates<T> {
    type Item = Result<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.items.as_mut().poll_next(context)
    }
}

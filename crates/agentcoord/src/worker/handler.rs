//! Handlers as a slot sees them. The Python package uses this form directly, because its handlers can't be dropped.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use crate::task::{Failure, Outcome, Task};

/// A handler with its types erased, so that the worker is compiled here rather than in the user's crate.
pub(super) type Handler = Arc<dyn Fn(Arc<Task>, ClaimOver) -> BoxFuture<'static, Handled> + Send + Sync>;

/// Resolves when a running handler's claim is over. The handler keeps its slot until it returns.
pub type ClaimOver = oneshot::Receiver<()>;

/// What a handler did with its task. A result is JSON text.
#[derive(Debug)]
pub enum Handled {
    /// It left this outcome for the worker to record.
    Returned(Result<Option<String>, Failure>),
    /// It recorded this outcome itself.
    Recorded(Result<Option<String>, Failure>),
}

/// Adapts an ordinary handler, which is dropped when its claim is over.
pub(super) fn drop_when_over(
    running: BoxFuture<'static, Outcome>,
    claim_over: ClaimOver,
) -> BoxFuture<'static, Handled> {
    Box::pin(async move {
        Handled::Returned(tokio::select! {
            biased;
            _ = claim_over => Err(Failure::put_back("the claim is over")),
            outcome = running => outcome,
        })
    })
}

//! Runs a handler for one task, and stops it if the claim is lost.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::Instrument;

use super::phase::{Phase, Phases};
use crate::task::{Failure, Fate, Task};

/// How long a slot waits for its handler to be dropped, which can't happen while the handler blocks its thread.
const DROP_PATIENCE: Duration = Duration::from_secs(1);

/// A handler with its types erased, so that the worker is compiled here rather than in the user's crate.
pub(super) type RawHandler = Arc<dyn Fn(Arc<Task>, ClaimOver) -> BoxFuture<'static, Handled> + Send + Sync>;

/// Resolves when a running handler's claim is lost, but not if the handler has settled the task itself. The handler
/// keeps its slot until it returns.
pub type ClaimOver = oneshot::Receiver<()>;

/// What a handler returns. A result is JSON text. It's ignored if the claim is already over.
pub type Handled = Result<Option<String>, Failure>;

pub(super) struct Handler {
    pub(super) start: RawHandler,
    /// Whether it returns by itself after [`ClaimOver`]. If not, it's dropped then.
    pub(super) stops_itself: bool,
}

/// How a handler's run ended.
pub(super) enum Ran {
    /// It left this outcome for the worker to record.
    Returned(Handled),
    /// The claim was over first.
    Over(Fate),
}

impl Handler {
    pub(super) async fn run(&self, task: &Arc<Task>, phases: &Phases) -> Ran {
        // A `JoinSet` aborts the handler when it's dropped, which happens before the task is released.
        let mut running = JoinSet::new();
        let (start, its) = (Arc::clone(&self.start), Arc::clone(task));
        let (notify_lost, claim_over) = oneshot::channel();
        running.spawn(async move { start(its, claim_over).await }.in_current_span());

        let mut notify_lost = Some(notify_lost);
        let mut fate = None;
        let handled = loop {
            tokio::select! {
                ended = running.join_next() => break match ended {
                    Some(Ok(handled)) => handled,
                    Some(Err(error)) if error.is_panic() => Err(Failure::panicked(&*error.into_panic())),
                    // The runtime is shutting down.
                    _ => Err(Failure::put_back("the handler was cancelled")),
                },
                found = task.fate(), if fate.is_none() => match found {
                    Fate::Lost { .. } if !self.stops_itself => {
                        abort(running, task).await;
                        return Ran::Over(found);
                    }
                    Fate::Lost { .. } => {
                        // Dropping the sender is what tells the handler.
                        drop(notify_lost.take());
                        fate = Some(found);
                    }
                    _ => fate = Some(found),
                },
                () = phases.reach(Phase::Releasing) => {
                    abort(running, task).await;
                    break Err(Failure::put_back("the worker is shutting down"));
                }
            }
        };

        match fate {
            Some(fate) => Ran::Over(fate),
            None if task.is_completed() => Ran::Over(Fate::Completed),
            None => Ran::Returned(handled),
        }
    }
}

async fn abort(mut running: JoinSet<Handled>, task: &Task) {
    if tokio::time::timeout(DROP_PATIENCE, running.shutdown()).await.is_err() {
        tracing::warn!(
            task = task.id(),
            "a handler can't be stopped, because it's blocking its thread; continuing without it"
        );
    }
}

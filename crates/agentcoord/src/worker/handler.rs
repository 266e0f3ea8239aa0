//! Runs a handler for one task, and stops it if the claim is lost or the run times out.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::Instrument;

use super::phase::{Phase, Phases};
use crate::run::WorkerMode;
use crate::session::handlers::RunningHandler;
use crate::session::run_log::StartedRun;
use crate::task::{Failure, Fate, Task};

/// How long a slot waits for its handler to be dropped, which can't happen while the handler blocks its thread.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The shortest time between two checks of a timeout. Its clock may have stopped just before the end.
const TIMEOUT_RESOLUTION: Duration = Duration::from_millis(10);

/// A handler with its types erased, so that the worker is compiled here rather than in the user's crate.
pub(super) type RawHandler = Arc<dyn Fn(Arc<Task>, ClaimLost) -> BoxFuture<'static, HandlerResult> + Send + Sync>;

/// Resolves when a running handler's claim is lost or its run times out, but not if the handler has settled the task
/// itself. The handler keeps its slot until it returns.
pub type ClaimLost = oneshot::Receiver<()>;

/// What a handler returns. A result is JSON text. It's ignored if the claim is already over.
pub type HandlerResult = Result<Option<String>, Failure>;

pub(super) struct Handler {
    pub(super) start: RawHandler,
    /// Whether it returns by itself when its claim is lost. If not, it's dropped at that point.
    pub(super) stops_itself: bool,
    pub(super) mode: WorkerMode,
    /// How long a run may take, by tag.
    pub(super) timeouts: Vec<(String, Duration)>,
}

/// How a handler's run ended.
pub(super) enum HandlerExit {
    /// It left this outcome for the worker to record.
    Returned(HandlerResult),
    /// It took too long, and left this outcome.
    TimedOut(HandlerResult),
    /// The claim ended before the handler returned.
    ClaimEnded(Fate),
}

impl Handler {
    /// Runs the handler until it returns, while watching for the end of its claim and for the worker's shutdown.
    pub(super) async fn run(&self, task: &Arc<Task>, run: Option<StartedRun>, phases: &Phases) -> HandlerExit {
        let start = Arc::clone(&self.start);
        let handler_task = Arc::clone(task);
        let (notify_lost, claim_lost) = oneshot::channel();

        // A `JoinSet` aborts the handler when it's dropped, which happens before the task is released.
        let mut running = JoinSet::new();
        let mode = self.mode.clone();
        let is_running = task.mark_running();
        let handler_phases = phases.clone();
        let handle = async move {
            let _is_running = is_running;
            // The worker may have been stopped since this was spawned.
            if !handler_phases.is_claiming() {
                return Err(Failure::put_back("the worker is shutting down"));
            }
            handler_task.enter_worker(mode);
            let handling = AssertUnwindSafe(async { start(Arc::clone(&handler_task), claim_lost).await });
            let returned = match handler_task.run_handler(handling.catch_unwind()).await {
                Some(returned) => returned.unwrap_or_else(|panic| Err(Failure::from_panic(&*panic))),
                // Either the claim is over, or the run has recorded why it ended, and that takes precedence.
                None => Err(Failure::retry("the handler was dropped")),
            };
            handler_task.end_handler(returned).await
        };
        let tracked = task.client().handlers().start(task.token());
        tracked.set_task(task.short_id(), run);
        running.spawn(tracked.scope(handle).in_current_span());

        let mut overdue = std::pin::pin!(self.wait_for_timeout(task, &tracked));
        // This is set once the run has timed out, and also takes precedence over whatever the handler returns.
        let mut timeout = None;
        let mut notify_lost = Some(notify_lost);
        // This is set if the claim ends while the handler is still running, and then takes precedence over its result.
        let mut fate = None;
        let result = loop {
            tokio::select! {
                ended = running.join_next() => break match ended {
                    Some(Ok(result)) => result,
                    Some(Err(error)) if error.is_panic() => Err(Failure::from_panic(&*error.into_panic())),
                    // The runtime is shutting down.
                    _ => Err(Failure::put_back("the handler was cancelled")),
                },
                found = task.wait_for_fate(), if fate.is_none() => match found {
                    Fate::Lost { .. } if !self.stops_itself => {
                        abort(running, task).await;
                        return HandlerExit::ClaimEnded(found);
                    }
                    Fate::Lost { .. } => {
                        // Dropping the sender is what tells the handler.
                        drop(notify_lost.take());
                        fate = Some(found);
                    }
                    // The handler has settled the task itself, so it may run to its end.
                    _ => fate = Some(found),
                },
                failure = &mut overdue, if fate.is_none() && timeout.is_none() => {
                    timeout = Some((failure.clone(), Instant::now()));
                    if !self.stops_itself {
                        abort(running, task).await;
                        break Err(failure);
                    }
                    task.interrupt();
                    drop(notify_lost.take());
                }
                () = phases.wait_for(Phase::Releasing) => {
                    abort(running, task).await;
                    break Err(Failure::put_back("the worker is shutting down"));
                }
            }
        };

        let has_timed_out = timeout.is_some();
        let result = match timeout {
            Some((failure, timed_out_at)) if fate.is_none() => {
                // The claim is kept, so that no other run starts beside this one, and its last step can still be saved.
                tokio::select! {
                    _ = task.wait_until_stopped(timed_out_at) => {}
                    () = phases.wait_for(Phase::Releasing) => {}
                }
                Err(task.conclude_failure(failure).await)
            }
            _ => result,
        };
        match fate {
            Some(fate) => HandlerExit::ClaimEnded(fate),
            None if task.is_completed() => HandlerExit::ClaimEnded(Fate::Completed),
            // A wait or a misuse counts even if the handler has been dropped since.
            None if has_timed_out => HandlerExit::TimedOut(task.halt().map_or(result, Err)),
            None => HandlerExit::Returned(task.halt().map_or(result, Err)),
        }
    }

    /// Waits until a run has taken too long, and returns its failure. Our own delays don't count: the backend's outages,
    /// and the waits that stop a lease's clock.
    async fn wait_for_timeout(&self, task: &Task, tracked: &RunningHandler) -> Failure {
        let tags = &task.detail().task.tags;
        let Some(&(_, timeout)) = self.timeouts.iter().find(|(tag, _)| tags.contains(tag)) else {
            return std::future::pending().await;
        };

        let connection = task.client().connection();
        let (started, earlier_outages) = (Instant::now(), connection.time_in_outages());
        let time_used = || {
            let outages = connection.time_in_outages().saturating_sub(earlier_outages);
            started.elapsed().saturating_sub(outages + tracked.time_stopped())
        };
        while let Some(left) = timeout.checked_sub(time_used()) {
            tokio::time::sleep(left.max(TIMEOUT_RESOLUTION)).await;
        }

        match tracked.running_step() {
            Some(step) => Failure::retry(format!("timed out after {timeout:?}, in step `{step}`")),
            None => Failure::retry(format!("timed out after {timeout:?}")),
        }
    }
}

async fn abort(mut running: JoinSet<HandlerResult>, task: &Task) {
    task.interrupt();
    if tokio::time::timeout(ABORT_TIMEOUT, running.shutdown()).await.is_err() {
        tracing::warn!(
            task = task.short_id(),
            "a handler can't be stopped, because it's blocking its thread; continuing without it"
        );
    }
}

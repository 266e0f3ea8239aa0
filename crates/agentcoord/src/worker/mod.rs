//! A worker: claims tasks, passes each to a handler, and records the result.

mod handler;
mod held;
mod slot;
mod turns;
mod worked;

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::task::ClaimTask;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
pub use handler::{ClaimOver, Handled};
use handler::{Handler, drop_when_over};
use serde::Serialize;
use slot::{OnFailure, Phase, Shared};
use tokio::sync::watch;
use tokio::task::JoinSet;
pub use worked::Worked;

use crate::session::CoordinationClient;
use crate::task::{Failure, Tags, Task, as_json};

type Signal = Pin<Box<dyn Future<Output = ()> + Send>>;

impl CoordinationClient {
    /// Describes a worker for tasks that carry any of the tags (none: any task). [`Worker::run`] starts it.
    pub fn worker(&self, tags: impl Tags) -> Worker {
        Worker {
            client: self.patient(),
            claim: ClaimTask::new(tags.into_list()),
            concurrency: 1,
            most: u64::MAX,
            until_empty: false,
            on_failure: Box::new(|_, _, _| {}),
            until: Box::pin(std::future::pending()),
            release: Box::pin(std::future::pending()),
        }
    }
}

/// A claim loop in an agent's session.
///
/// Each of its slots claims a task, runs the handler, and completes or fails the task with the handler's result. Then
/// it claims the next one. If there is none, it waits, without polling, until a task is assigned to it.
///
/// - A handler that returns a [`Failure`], or panics, fails its task with that reason. Errors become failures by `?`.
/// - A handler must not end its task itself: the worker would find the claim over.
/// - A handler is dropped at its next `await` when its claim is over: the task was cancelled, or its lease has ended.
/// - During an outage of Redis the worker waits, and so do the calls of its tasks, such as [`Task::progress`].
/// - When the session has ended, the worker drops all handlers, because others may have their tasks, and returns
///   `Stale`.
/// - When the process dies, its tasks go back to their place in the queue: a task may run more than once.
///   [`Task::token`] is a fencing token, with which a resource can refuse an outdated run.
///
/// ```no_run
/// # async fn resize(_: &str) -> std::io::Result<u32> { Ok(0) }
/// # async fn example() -> agentcoord::Result<()> {
/// use std::time::Duration;
///
/// use agentcoord::{CoordinationClient, Failure};
///
/// let session = CoordinationClient::session("resizer").await?;
/// let worked = session
///     .worker("images")
///     .concurrency(4)
///     .until(async { drop(tokio::signal::ctrl_c().await) })
///     .grace(Duration::from_secs(30))
///     .run(|task| async move {
///         let file: String = task.payload().map_err(Failure::fatal)?;
///         task.progress("decoded", Some(10)).await?;
///         let width = resize(&file).await?;
///         Ok(width)
///     })
///     .await?;
/// println!("{} done, {} failed", worked.completed, worked.failed);
/// session.close().await
/// # }
/// ```
#[must_use = "a worker does nothing until it runs"]
pub struct Worker {
    client: CoordinationClient,
    claim: ClaimTask,
    concurrency: usize,
    most: u64,
    until_empty: bool,
    on_failure: OnFailure,
    until: Signal,
    release: Signal,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker")
            .field("claim", &self.claim)
            .field("concurrency", &self.concurrency)
            .field("most", &self.most)
            .finish_non_exhaustive()
    }
}

impl Worker {
    /// Sets how many tasks run at a time. Default and minimum: 1.
    pub fn concurrency(mut self, slots: usize) -> Self {
        self.concurrency = slots.max(1);
        self
    }

    /// Sets the lease of each claim, which the handler can extend. Default: the task's own lease, else as long as the
    /// session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.claim.lease = Some(millis(lease));
        self
    }

    /// Sets how many tasks the worker claims at most. Default: without limit.
    pub fn limit(mut self, tasks: u64) -> Self {
        self.most = tasks;
        self
    }

    /// Stops the worker once there's nothing to claim, and none of the tasks that it has failed or snoozed is still
    /// to come back. If another worker claims such a task, this one doesn't wait for the result.
    pub fn until_empty(mut self) -> Self {
        self.until_empty = true;
        self
    }

    /// Sets a callback for failed attempts. It is called after the failure is recorded, with the task, the reason, and
    /// the longest pause before the next attempt; none: there is no other attempt.
    pub fn on_failure(mut self, tell: impl Fn(&Task, &str, Option<Duration>) + Send + Sync + 'static) -> Self {
        self.on_failure = Box::new(tell);
        self
    }

    /// Stops claiming when `stop` resolves; running tasks are finished.
    pub fn until(mut self, stop: impl Future<Output = ()> + Send + 'static) -> Self {
        self.until = Box::pin(stop);
        self
    }

    /// Drops the running handlers when `release` resolves, and puts their tasks back. `release` is polled from the
    /// moment at which the worker stops claiming. Default: never.
    pub fn release_when(mut self, release: impl Future<Output = ()> + Send + 'static) -> Self {
        self.release = Box::pin(release);
        self
    }

    /// Sets [`Worker::release_when`] to a fixed time after the worker stops claiming.
    pub fn grace(self, grace: Duration) -> Self {
        // The time starts with the first poll.
        self.release_when(async move { tokio::time::sleep(grace).await })
    }

    /// Claims and runs tasks until the worker is stopped. The handler's return value is stored as the task's result, as
    /// JSON; `()` stores no result.
    ///
    /// Each handler runs as its own task on the current tokio runtime.
    ///
    /// # Errors
    /// `Stale` when the session has ended; `Invalid` for invalid tags. Running handlers are dropped and their tasks put
    /// back.
    ///
    /// # Cancel safety
    /// Dropped, it drops all handlers and puts their tasks back.
    pub async fn run<H, F, T>(self, handler: H) -> Result<Worked>
    where
        H: Fn(Arc<Task>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
        T: Serialize + 'static,
    {
        let handler: Handler = Arc::new(move |task, claim_over| {
            let running = handler(task);
            let encoded = async move { as_json(&running.await?).map_err(Failure::fatal) };
            drop_when_over(Box::pin(encoded), claim_over)
        });
        self.run_slots(handler).await
    }

    /// Like [`Worker::run`], for the Python package.
    #[doc(hidden)]
    pub async fn run_raw(self, handler: Handler) -> Result<Worked> {
        self.run_slots(handler).await
    }

    #[boxed]
    async fn run_slots(self, handler: Handler) -> Result<Worked> {
        let Self {
            client,
            claim,
            concurrency,
            most,
            until_empty,
            on_failure,
            until,
            release,
        } = self;
        let (phase, phases) = watch::channel(Phase::Claiming);
        let shared = Arc::new(Shared::new(
            client.clone(),
            claim,
            most,
            until_empty,
            on_failure,
            phases,
            handler,
        ));
        let mut slots = JoinSet::new();
        for _ in 0..concurrency {
            slots.spawn(Arc::clone(&shared).work());
        }
        let conduct = conduct(&client, &phase, until, release);
        tokio::pin!(conduct);
        let mut failure = None;
        loop {
            tokio::select! {
                ended = slots.join_next() => {
                    let Some(ended) = ended else { break };
                    let ended = ended.unwrap_or_else(|e| Err(Error::backend("a slot of the worker has ended", e)));
                    if let Err(error) = ended {
                        phase.send_replace(Phase::Releasing);
                        failure.get_or_insert(error);
                    }
                }
                () = &mut conduct => {}
            }
        }
        // When the session ends, the slots may stop without an error, which would look like a normal end.
        if client.is_lost() {
            failure = Some(client.lost_session());
        }
        if let Some(error) = failure {
            return Err(error);
        }

        let worked = shared.worked();
        if worked.released > 0 {
            // A released task may have been handed to an idle slot whose claim is still being withdrawn. If that takes
            // too long, it carries on in the background.
            let connection = client.connection();
            let withdrawn = connection.cancellations().all_over();
            tokio::time::timeout(connection.config().patience, withdrawn)
                .await
                .unwrap_or(());
        }
        Ok(worked)
    }
}

/// Moves the worker from phase to phase; never ends.
async fn conduct(client: &CoordinationClient, phase: &watch::Sender<Phase>, until: Signal, release: Signal) {
    let orders = async {
        until.await;
        phase.send_if_modified(|now| now.advance(Phase::Finishing));
        release.await;
    };
    tokio::select! {
        () = client.lost() => {}
        () = orders => {}
    }
    phase.send_replace(Phase::Releasing);
    std::future::pending::<()>().await;
}

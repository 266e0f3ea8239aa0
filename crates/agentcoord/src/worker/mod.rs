//! Workers claim tasks, pass each one to your handler, and record the results.
//!
//! Start with [`CoordinationClient::worker`], and give it typed handlers with [`Routes`]. To shut a worker down
//! gracefully, see [`Worker::until`] and [`Worker::grace`].

mod batch;
mod claim_guard;
mod failure_pause;
mod handler;
mod isolation;
mod pace;
mod phase;
mod recorder;
mod routes;
mod run_endings;
mod slot;
mod succession;
mod summary;
mod trace;
mod waiting;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentcoord_core::task::ClaimTask;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
use futures_util::FutureExt;
#[doc(hidden)]
pub use handler::{ClaimLost, HandlerResult};
use handler::{Handler, RawHandler};
use phase::{Phase, Phases, Signal};
pub(crate) use routes::RouteTable;
pub use routes::Routes;
use serde::Serialize;
use slot::{SlotConfig, Slots, Until};
use succession::Succession;
pub use summary::WorkerSummary;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::Instrument;

use crate::run::WorkerMode;
use crate::session::{CoordinationClient, ReopeningClient};
use crate::task::{Failure, Fate, Tags, Task, encode_result};

impl CoordinationClient {
    /// Creates a worker for tasks that have at least one of `tags`, or for any task if `tags` is empty. Call
    /// [`Worker::run`] to start it.
    ///
    /// ```
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.create_task(NewTask::titled("Square a number").tag("math").payload(7)?).await?;
    ///
    /// let worker = coord.worker("math").concurrency(4).until_empty();
    /// let summary = worker.run(async |task| Ok(task.payload::<u32>()?.pow(2))).await?;
    /// assert_eq!(summary.completed, 1);
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn worker(&self, tags: impl Tags) -> Worker {
        Worker {
            client: self.retrying_forever(),
            config: SlotConfig {
                claim: ClaimTask {
                    default_attempts: agentcoord_core::limits::LIBRARY_ATTEMPTS,
                    ..ClaimTask::new(tags.into_list())
                },
                concurrency: 1,
                limit: u64::MAX,
                until: Until::Stopped,
                pauses_after_failures: false,
                on_fate: Box::new(|_, _| {}),
            },
            mode: WorkerMode::default(),
            timeouts: Vec::new(),
            succession: Succession::Stop,
            until: Box::pin(std::future::pending()),
            release: Box::pin(std::future::pending()),
        }
    }
}

impl ReopeningClient {
    /// Like [`CoordinationClient::worker`], but when the session expires, the worker drops its handlers and continues
    /// in the next one.
    pub fn worker(&self, tags: impl Tags) -> Worker {
        self.current().worker(tags).continue_in(self.clone(), || true)
    }
}

/// Claims tasks in a loop and runs a handler for each one.
///
/// Each of the worker's slots claims a task, runs the handler, completes or fails the task based on the result, and
/// then claims the next one. When the queue is empty, the slot waits for a task to be assigned to it, without polling.
///
/// - If a handler returns a [`Failure`] or panics, its task fails with that reason. Use `?` to turn any error into a
///   failure.
/// - A handler may complete, fail, snooze or release its task itself, or have a command do that. It then runs to its
///   end, and its return value is ignored.
/// - If the task is cancelled or its lease expires, the handler is dropped at its next `await`. If it's blocking its
///   thread, the slot logs a warning and moves on without it.
/// - Tasks that finish together are reported in one request, with at most two such requests in flight.
/// - A failed task is retried after a delay of its own, so it never holds up the others.
/// - During a Redis outage, the worker waits for the backend to come back, as do calls such as [`Task::progress`].
/// - If the session ends, the worker drops all handlers, since other workers may now have their tasks, and returns
///   `Stale`. To continue after an expiry, get the worker from a [`ReopeningClient`].
/// - If the process dies, its tasks return to their places in the queue, so a task may run more than once. External
///   resources can use the fencing token from [`Task::token`] to reject an outdated attempt. The next worker runs
///   those tasks one at a time at first, in case one of them caused the crash.
///
/// ```no_run
/// # async fn resize(_: &str) -> std::io::Result<u32> { Ok(0) }
/// # async fn example() -> agentcoord::Result<()> {
/// use std::time::Duration;
///
/// use agentcoord::{CoordinationClient, Failure};
///
/// let session = CoordinationClient::session("resizer").await?;
/// let summary = session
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
/// println!("{} done, {} failed", summary.completed, summary.failed);
/// session.close().await
/// # }
/// ```
#[must_use = "a worker does nothing until it runs"]
pub struct Worker {
    client: CoordinationClient,
    config: SlotConfig,
    mode: WorkerMode,
    timeouts: Vec<(String, Duration)>,
    succession: Succession,
    until: Signal,
    release: Signal,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker")
            .field("claim", &self.config.claim)
            .field("concurrency", &self.config.concurrency)
            .field("limit", &self.config.limit)
            .finish_non_exhaustive()
    }
}

impl Worker {
    /// Sets how many tasks can run at once. The default, and the minimum, is 1.
    pub fn concurrency(mut self, slots: usize) -> Self {
        self.config.concurrency = slots.max(1);
        self
    }

    /// Sets how many attempts a task gets if it has no limit of its own.
    #[doc(hidden)]
    pub fn default_attempts(mut self, attempts: u32) -> Self {
        self.config.claim.default_attempts = attempts;
        self
    }

    /// Sets the lease for each claim, which the handler can extend. Defaults to the task's own lease. If it has none,
    /// the claim lasts as long as the session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.config.claim.lease = Some(millis(lease));
        self
    }

    /// Sets the maximum number of tasks to claim. By default, there's no limit.
    pub fn limit(mut self, tasks: u64) -> Self {
        self.config.limit = tasks;
        self
    }

    /// Stops the worker once there's nothing left to claim, none of its tasks is running, and none that it failed or
    /// snoozed is still due to return to the queue. It also stays until the tasks that it has left
    /// [waiting](Task::sleep) have finished. It doesn't wait for other workers' tasks, unlike [`Worker::until_done`].
    pub fn until_empty(mut self) -> Self {
        self.config.until = self.config.until.max(Until::Empty);
        self
    }

    /// Stops the worker once there's nothing left to claim, and no task in the workspace is claimed.
    ///
    /// Use this if the worker's tasks depend on tasks that other workers run. It also waits while a task that it could
    /// run is scheduled for later or blocked, even if nobody has claimed the dependencies yet, and logs what it's waiting
    /// for. It doesn't wait for tasks that can't start, such as those that depend on a dead task.
    pub fn until_done(mut self) -> Self {
        self.config.until = Until::Done;
        self
    }

    /// Sets a callback that learns what became of each claim, once that has been recorded.
    #[doc(hidden)]
    pub fn on_fate(mut self, callback: impl Fn(&Task, &Fate) + Send + Sync + 'static) -> Self {
        self.config.on_fate = Box::new(callback);
        self
    }

    /// Pauses before each task once several have failed in a row, as `tasks work` does.
    #[doc(hidden)]
    pub fn pause_after_failures(mut self) -> Self {
        self.config.pauses_after_failures = true;
        self
    }

    /// Limits each run of the tasks with these tags, as [`Definition::timeout`](crate::task::Definition::timeout) does.
    #[doc(hidden)]
    pub fn timeouts(mut self, timeouts: Vec<(String, Duration)>) -> Self {
        self.timeouts = timeouts;
        self
    }

    /// Continues in the next of `sessions` whenever the worker's own has expired, if `is_allowed` agrees at that point.
    #[doc(hidden)]
    pub fn continue_in(
        mut self,
        sessions: ReopeningClient,
        is_allowed: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let is_allowed = Box::new(is_allowed);
        self.succession = Succession::Continue { sessions, is_allowed };
        self
    }

    /// Stops the worker when `stop` resolves. It starts no more handlers or [steps](Task::step), even if you aren't
    /// polling the worker's future at the time.
    ///
    /// Running steps finish and are saved. Each handler is then dropped at its next new step or wait, and its task
    /// returns to the queue at no cost. A handler that makes no such call runs to its end. [`Worker::grace`] limits how
    /// long all that can take. If the process is killed in the meantime, it doesn't count as a crash for the tasks.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let (stop, stopped) = tokio::sync::oneshot::channel();
    /// let worker = coord
    ///     .worker("images")
    ///     .until(async { stopped.await.unwrap_or(()) })
    ///     .grace(Duration::from_secs(30));
    /// let running = tokio::spawn(worker.run(async |task| Ok(task.title().len())));
    ///
    /// // To shut down gracefully, stop the worker and wait for it before you close the session.
    /// stop.send(()).ok();
    /// let summary = running.await??;
    /// println!("{} tasks went back to the queue unfinished", summary.released);
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn until(mut self, stop: impl Future<Output = ()> + Send + 'static) -> Self {
        self.until = Box::pin(stop);
        self
    }

    /// Returns the flag that keeps new steps from starting. Setting it takes effect at once, unlike [`Worker::until`].
    #[doc(hidden)]
    #[must_use]
    pub fn stopping_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.mode.is_stopping)
    }

    /// Drops any running handlers and returns their tasks to the queue when `release` resolves. `release` isn't polled
    /// until the worker stops claiming.
    #[doc(hidden)]
    pub fn release_when(mut self, release: impl Future<Output = ()> + Send + 'static) -> Self {
        self.release = Box::pin(release);
        self
    }

    /// Gives running handlers this long to finish once the worker stops claiming. After that, they're dropped, and
    /// their tasks return to the queue without using up an attempt. A handler that's waiting for a lock uses up this
    /// time too. By default, handlers can take as long as they need.
    pub fn grace(self, grace: Duration) -> Self {
        // The async block keeps the timer from starting until it's first polled.
        self.release_when(async move { tokio::time::sleep(grace).await })
    }

    /// Claims and runs tasks until the worker is stopped. The handler's return value is encoded as JSON and stored as
    /// the task's result. Return `()` for no result. If the result exceeds 8 MiB, the task still completes, but
    /// reading its result is an error.
    ///
    /// Each handler is spawned as a separate task on the current Tokio runtime. It runs in a `tracing` span called
    /// `task`, inside the span that this future runs in. An event in that span reports the outcome.
    ///
    /// # Errors
    /// `Stale` if the session has ended, `Invalid` if the tags are invalid, or `Backend` if a callback panics. Any
    /// running handlers are dropped, and their tasks return to the queue.
    ///
    /// # Cancel safety
    /// Dropping the future drops all running handlers and returns their tasks to the queue.
    pub async fn run<H, F, T>(self, handler: H) -> Result<WorkerSummary>
    where
        H: Fn(Arc<Task>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
        T: Serialize + 'static,
    {
        let start: RawHandler = Arc::new(move |task, _| {
            let running = handler(task);
            Box::pin(async move { encode_result(&running.await?).map_err(Failure::fatal) })
        });
        self.run_traced(start).await
    }

    /// Like [`Worker::run`], for the tasks of some [definitions](crate::task::Definition). They supply the tags, so
    /// create the worker with `worker([])`.
    ///
    /// # Errors
    /// `Invalid` if the worker has tags of its own, a name has two handlers, or a definition's cleanups have none.
    /// Otherwise, the same as [`Worker::run`].
    ///
    /// # Cancel safety
    /// The same as [`Worker::run`].
    pub async fn run_routes<S>(self, routes: Routes<S>) -> Result<WorkerSummary> {
        self.run_table(routes.into_table()).await
    }

    #[boxed]
    pub(crate) async fn run_table(mut self, table: RouteTable) -> Result<WorkerSummary> {
        table.validate()?;
        if !self.config.claim.tags.is_empty() {
            let allowed = "none, as in `worker([])`, because the routes supply them";
            return Err(Error::invalid("tags", self.config.claim.tags.join(", "), allowed));
        }

        self.config.claim.tags = ClaimTask::new(table.tags()).tags;
        self.timeouts = table.timeouts();
        self.run_traced(Arc::new(move |task, _| table.start(task))).await
    }

    /// Runs a Rust handler. The callers of `run_raw` report outcomes in their own way.
    #[boxed]
    async fn run_traced(mut self, start: RawHandler) -> Result<WorkerSummary> {
        let callback = self.config.on_fate;
        self.config.on_fate = Box::new(move |task, fate| {
            trace::report_fate(fate);
            callback(task, fate);
        });

        let handler = Handler {
            start,
            mode: self.mode.clone(),
            stops_itself: false,
            timeouts: self.timeouts.clone(),
        };
        self.run_slots(handler).await
    }

    /// Like [`Worker::run`], for handlers that need time to stop, such as Python's and those that run commands. They're
    /// only dropped when the worker releases its tasks.
    #[doc(hidden)]
    pub async fn run_raw(self, start: RawHandler) -> Result<WorkerSummary> {
        let handler = Handler {
            start,
            mode: self.mode.clone(),
            stops_itself: true,
            timeouts: self.timeouts.clone(),
        };
        self.run_slots(handler).await
    }

    #[boxed]
    async fn run_slots(self, handler: Handler) -> Result<WorkerSummary> {
        let Self {
            client,
            config,
            mode,
            succession,
            until,
            release,
            ..
        } = self;

        let concurrency = config.concurrency;
        let phases = Phases::new(until);
        let slots = Arc::new(Slots::new(client, config, phases.clone(), handler));

        // This has a Tokio task of its own, because the program may close the session without polling this future.
        let (all_working, is_working) = watch::channel(());
        let was_closed = tokio::spawn(Arc::clone(&slots).release_on_close(all_working));

        let mut working = JoinSet::new();
        for _ in 0..concurrency {
            let is_working = is_working.clone();
            let slot = Arc::clone(&slots).work().in_current_span();
            working.spawn(async move {
                let _is_working = is_working;
                slot.await
            });
        }
        drop(is_working);

        // The slots carry on while this future isn't being polled, so the shutdown has to as well.
        let mut shutdown = JoinSet::new();
        shutdown.spawn(
            drive_shutdown(Arc::clone(&slots), mode, phases.clone(), release)
                .in_current_span()
                .boxed(),
        );
        let mut last_session_ended = Box::pin(succession.follow_sessions(&slots).fuse());

        let mut failure = None;
        loop {
            tokio::select! {
                ended = working.join_next() => {
                    let Some(ended) = ended else { break };
                    let result = ended.map_err(|error| Error::backend("a worker slot stopped unexpectedly", error));
                    if let Ok(Err(error)) | Err(error) = result {
                        phases.advance(Phase::Releasing);
                        failure.get_or_insert(error);
                    }
                }
                error = &mut last_session_ended => {
                    phases.advance(Phase::Releasing);
                    failure.get_or_insert(error);
                }
                Some(Err(error)) = shutdown.join_next() => {
                    phases.advance(Phase::Releasing);
                    failure.get_or_insert(Error::backend("the worker's `until` future stopped unexpectedly", error));
                }
            }
        }

        // It may be in the middle of a read, and hold a mutex that others need.
        drop(last_session_ended);

        // That task only fails if the runtime is shutting down.
        if was_closed.await.unwrap_or(false) {
            failure.get_or_insert(slots.client().stale_session_error());
        } else if failure.is_some() {
            slots.client().report_crash("an error");
        }

        let summary = slots.summary();
        if summary.released > 0 || failure.is_some() {
            // A slot that failed releases its task in the background, and a released task may have been handed to an
            // idle slot whose claim is still being withdrawn.
            slots.wait_for_withdrawals().await;
        }

        // The session's next worker mustn't be reported as stopping.
        shutdown.shutdown().await;

        match failure {
            Some(error) => Err(error),
            None => succession.check_session(&slots).await.map(|()| summary),
        }
    }
}

/// Advances the worker through its phases. This never returns.
async fn drive_shutdown(slots: Arc<Slots>, mode: WorkerMode, phases: Phases, release: Signal) {
    phases.wait_for_stop().await;
    mode.is_stopping.store(true, Ordering::Relaxed);
    let _is_reported = slots.client().handlers().report_stopping();

    release.await;
    phases.advance(Phase::Releasing);
    std::future::pending::<()>().await;
}

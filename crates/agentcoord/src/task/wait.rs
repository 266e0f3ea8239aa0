//! Waiting for tasks to finish.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::future::IntoFuture;
use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::{TaskId, TaskStatus, Untyped};
use agentcoord_core::{Result, Store, boxed};
use tokio::time::{Instant, sleep, timeout_at};

use super::outcome::{OutcomeKind, TaskOutcome, read_outcomes, read_states};
use crate::backend::connection::{Blockers, Connection, TaskState, ended_tasks};
use crate::session::{BuilderFuture, CloseSignal, CoordinationClient, Handler, leader};

/// How long a session's follower keeps running after a wait, so that the next one doesn't have to open the log again.
const FOLLOWER_LINGER: Duration = Duration::from_secs(1);

impl CoordinationClient {
    /// Waits until all the tasks have finished, and returns their outcomes in the same order.
    ///
    /// A task has finished once it's completed or cancelled, or has failed and won't be retried. This also stops
    /// waiting for a task that can never run because of its dependencies.
    ///
    /// A worker's handler would keep its slot while it waits, so use [`Task::subtasks`](crate::Task::subtasks) there.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// # let square = |n: u32| agentcoord::NewTask::titled("Square").payload(n);
    /// # let tasks = coord.create_tasks(vec![square(3)?, square(4)?]).await?;
    /// # coord.worker([]).until_empty().run(async |task| Ok(task.payload::<u32>()?.pow(2))).await?;
    /// for outcome in coord.wait_tasks(&tasks).timeout(Duration::from_secs(60)).await? {
    ///     match outcome.result::<u32>() {
    ///         Ok(square) => println!("task {} returned {square}", outcome.id),
    ///         Err(error) => println!("{error}"),
    ///     }
    /// #   assert!(outcome.is_completed());
    /// }
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound`, `Invalid` or `Ambiguous` for a bad ID, before any waiting. `Unavailable` if the backend is down when
    /// the timeout expires. `Stale` if the session is closed first.
    ///
    /// # Cancel safety
    /// This method is cancel safe. Dropping the future stops the wait, but not the tasks.
    pub fn wait_tasks<I: TaskId>(&self, ids: impl IntoIterator<Item = I>) -> WaitTasksBuilder<I::Result> {
        let mut builder = self.connection().wait_tasks(ids);
        builder.0.closing = Some(self.close_signal());
        builder.0.handler = self.calling_handler();
        builder
    }

    /// Waits until one task has finished. See [`wait_tasks`](Self::wait_tasks) for the details.
    pub fn wait_task<I: TaskId>(&self, id: I) -> WaitTaskBuilder<I::Result> {
        WaitTaskBuilder(self.wait_tasks([id]))
    }
}

#[doc(hidden)]
impl Connection {
    /// Like [`CoordinationClient::wait_tasks`], but without a session.
    pub fn wait_tasks<I: TaskId>(&self, ids: impl IntoIterator<Item = I>) -> WaitTasksBuilder<I::Result> {
        let wait = TasksWait {
            connection: self.clone(),
            closing: None,
            handler: None,
            ids: ids.into_iter().map(|id| id.as_ref().to_owned()).collect(),
            any: false,
            timeout: Duration::MAX,
        };
        WaitTasksBuilder(wait, PhantomData)
    }

    /// Like [`CoordinationClient::wait_task`], but without a session.
    pub fn wait_task<I: TaskId>(&self, id: I) -> WaitTaskBuilder<I::Result> {
        WaitTaskBuilder(self.wait_tasks([id]))
    }
}

/// Builds a request to wait for several tasks. Await it to get their outcomes.
#[must_use = "the wait only starts when it's awaited"]
pub struct WaitTasksBuilder<R = Untyped>(TasksWait, PhantomData<fn() -> R>);

/// The part of a wait that doesn't depend on the type of the results.
struct TasksWait {
    connection: Connection,
    closing: Option<CloseSignal>,
    handler: Option<Handler>,
    ids: Vec<String>,
    any: bool,
    timeout: Duration,
}

impl<R> fmt::Debug for WaitTasksBuilder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WaitTasksBuilder")
            .field("tasks", &self.0.ids.len())
            .field("timeout", &self.0.timeout)
            .finish_non_exhaustive()
    }
}

impl<R> WaitTasksBuilder<R> {
    /// Returns as soon as one of the tasks has finished, whether or not it succeeded. You still get an outcome for
    /// every task.
    pub fn any(mut self) -> Self {
        self.0.any = true;
        self
    }

    /// Stops waiting after this long, and returns the remaining tasks as [`Unfinished`](crate::task::OutcomeKind::Unfinished).
    /// Zero just reads the current outcomes. By default there's no timeout.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = timeout;
        self
    }
}

impl TasksWait {
    #[boxed]
    async fn run(mut self) -> Result<Vec<TaskOutcome>> {
        // Polling without waiting is only a read, which isn't progress.
        let _call = self
            .handler
            .take()
            .filter(|_| !self.timeout.is_zero())
            .map(Handler::begin_call);
        let Some(mut closing) = self.closing.clone() else {
            return self.wait(self.timeout).await;
        };

        if let Some(outcomes) = closing.run_until_closed(self.wait(self.timeout)).await {
            return outcomes;
        }

        // A closed session can't wait, but it can still read.
        let outcomes = self.wait(Duration::ZERO).await?;
        let finished = outcomes.iter().filter(|outcome| outcome.is_finished()).count();
        let is_done = finished == outcomes.len() || (self.any && finished > 0);
        if is_done || self.timeout.is_zero() {
            Ok(outcomes)
        } else {
            Err(closing.error())
        }
    }

    #[boxed]
    async fn wait(&self, timeout: Duration) -> Result<Vec<TaskOutcome>> {
        let ids = self.ids.iter().map(|id| IdPrefix::parse("id", id));
        let ids = ids.collect::<Result<Vec<_>>>()?;
        if ids.is_empty() {
            return Ok(Vec::new());
        }

        let deadline = Instant::now().checked_add(timeout);
        let store = self.connection.waiting_until(deadline).store().await?;
        let tasks = store.resolve_tasks(&ids).await?;
        let keys: Vec<String> = tasks.iter().map(|task| task.key.clone()).collect();

        let mut progress = Progress::new(&keys);
        let states = tasks
            .into_iter()
            .map(|task| (task.key, TaskState::Stored(task.record.into())));
        progress.record(&store, states.collect()).await?;

        if progress.has_claimed_tasks() && !self.connection.can_rely_on_leader(timeout) {
            let evicted = self.connection.evict_dead(&Blockers::Workers(None)).await;
            if evicted > 0 {
                progress.reread(&store).await?;
            }
        }

        if !timeout.is_zero() && !progress.is_done(self.any) {
            self.watch_tasks(&store, &mut progress, deadline).await?;
        }

        let unreachable = ended_tasks(&store, progress.unfinished()).await?;
        progress.record(&store, unreachable).await?;
        Ok(keys.iter().map(|key| progress.outcomes[key].clone()).collect())
    }

    /// Records the tasks in `progress` as they finish, until the wait is done or `deadline` has passed.
    async fn watch_tasks(&self, store: &Store, progress: &mut Progress, deadline: Option<Instant>) -> Result<()> {
        // It takes a leader to notice dead workers and expired claims, and this may be the only process left.
        let _candidacy = leader::join(&self.connection);
        let mut watch = self.connection.watch_tasks(progress.unfinished());

        while !progress.is_done(self.any) {
            let in_time = match deadline {
                Some(deadline) => timeout_at(deadline, watch.next()).await,
                None => Ok(watch.next().await),
            };
            let Ok(states) = in_time else { break };
            progress.record(store, states?).await?;
        }
        match self.closing.clone() {
            Some(mut closing) => watch.linger(async move {
                closing.run_until_closed(sleep(FOLLOWER_LINGER)).await;
            }),
            None => drop(watch),
        }

        // The watch only reports finished tasks. Rereading also distinguishes a timeout from an outage.
        progress.reread(store).await
    }
}

impl<R: 'static> IntoFuture for WaitTasksBuilder<R> {
    type Output = Result<Vec<TaskOutcome<R>>>;
    type IntoFuture = BuilderFuture<'static, Vec<TaskOutcome<R>>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.0.run().await?.into_iter().map(TaskOutcome::cast).collect()) })
    }
}

/// Builds a request to wait for one task. Await it to get the outcome.
#[derive(Debug)]
#[must_use = "the wait only starts when it's awaited"]
pub struct WaitTaskBuilder<R = Untyped>(WaitTasksBuilder<R>);

impl<R> WaitTaskBuilder<R> {
    /// Stops waiting after this long, and returns the task as [`Unfinished`](crate::task::OutcomeKind::Unfinished). Zero just
    /// reads the current outcome. By default there's no timeout.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self(self.0.timeout(timeout))
    }
}

impl<R: 'static> IntoFuture for WaitTaskBuilder<R> {
    type Output = Result<TaskOutcome<R>>;
    type IntoFuture = BuilderFuture<'static, TaskOutcome<R>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.0.await?.swap_remove(0)) })
    }
}

/// The outcomes collected so far. Once a task has finished, we keep that outcome even if someone retries the task.
struct Progress {
    outcomes: HashMap<String, TaskOutcome>,
    unfinished: HashSet<String>,
}

impl Progress {
    fn new(keys: &[String]) -> Self {
        Self {
            outcomes: HashMap::new(),
            unfinished: keys.iter().cloned().collect(),
        }
    }

    fn unfinished(&self) -> Vec<String> {
        self.unfinished.iter().cloned().collect()
    }

    fn has_claimed_tasks(&self) -> bool {
        self.outcomes.values().any(|outcome| {
            matches!(
                outcome.kind,
                OutcomeKind::Unfinished {
                    status: TaskStatus::Claimed | TaskStatus::InProgress
                }
            )
        })
    }

    /// Returns whether all the tasks have finished, or at least one of them if `any` is enough.
    fn is_done(&self, any: bool) -> bool {
        self.unfinished.is_empty() || (any && self.unfinished.len() < self.outcomes.len())
    }

    async fn reread(&mut self, store: &Store) -> Result<()> {
        let states = read_states(store, self.unfinished()).await?;
        self.record(store, states).await
    }

    async fn record(&mut self, store: &Store, states: Vec<(String, TaskState)>) -> Result<()> {
        for mut outcome in read_outcomes(store, states).await? {
            if outcome.is_finished() {
                self.unfinished.remove(&outcome.id);
            }

            if let Some(earlier) = self.outcomes.remove(&outcome.id) {
                outcome.title = outcome.title.or(earlier.title);
            }
            self.outcomes.insert(outcome.id.clone(), outcome);
        }
        Ok(())
    }
}

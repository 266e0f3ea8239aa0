//! The task queue: create tasks, claim them, and collect their results.
//!
//! Build a task from a [`Definition`] or a [`NewTask`], and pass it to [`CoordinationClient::create_task`]. Whoever
//! claims it gets a [`Task`], and completes it with a result or a [`Failure`]. That's usually a
//! [worker](crate::worker), but you can also call [`CoordinationClient::claim_task`] yourself.
//!
//! [`CoordinationClient::wait_tasks`] returns each task's [`TaskOutcome`]. To list tasks, use the [`TaskQueue`].

pub(crate) mod claim_check;
mod claiming;
mod cleanup;
mod creation;
mod definition;
mod fate;
mod idle;
pub(crate) mod outcome;
mod queue;
mod stream;
mod tags;
mod wait;
mod watch;

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord_core::ids::Token;
use agentcoord_core::op::Verb;
use agentcoord_core::owner::{Lane, Owner};
use agentcoord_core::task::{
    ClaimRef, CompleteTask, ExtendTask, FailTask, ReleaseTask, SnoozeTask, StartTask, TaskChanged, TaskReason,
};
use agentcoord_core::time::millis;
use agentcoord_core::workflow::ParkTask;
use agentcoord_core::{Error, Result};
use claim_check::ClaimCheck;
pub(crate) use claiming::{claim, claim_for_worker};
pub use definition::Definition;
pub(crate) use fate::ClaimStatus;
#[doc(hidden)]
pub use fate::Fate;
pub use outcome::{OutcomeKind, TaskOutcome};
pub use queue::ClaimBuilder;
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use stream::TaskStream;
pub use tags::Tags;
pub use wait::{WaitTaskBuilder, WaitTasksBuilder};
pub use watch::TaskWatch;

use crate::backend::audit_entry::Entry;
pub use crate::backend::connection::stream_pages::chunk::{Chunk, ChunkKind};
#[doc(hidden)]
pub use crate::backend::connection::streams::StreamReader;
use crate::backend::connection::{Cancellation, UnreadClaim};
pub use crate::failure::{Failure, FailureCause};
pub(crate) use crate::failure::{Outcome, RetryPolicy, encode_result};
use crate::lock::{FileLock, LockBuilder};
use crate::paths::path_like::PathLike;
use crate::run::{Run, WorkerMode};
use crate::session::CoordinationClient;

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    task::{Backoff, CreatedTask, DecodesAs, Dependency, NewTask, TaskId, Untyped},
    task::{DependencyState, EditTask, FailedAttemptRecord, TaskRecord},
    task::{Task as TaskInfo, TaskDetail, TaskFacts, TaskFilter, TaskQueue, TaskStatus},
};

/// A claimed task.
///
/// The claim lasts until you complete, fail or release the task, its lease expires, or the session ends. If you drop the
/// task before that, as after an early `?`, a panic or a cancellation, the attempt fails in the background. To keep the
/// claim instead, call [`Task::detach`].
///
/// A call that ends the claim waits out an outage, unless the task is detached. It's safe to retry a call that was
/// refused or got no response. Once the claim is over, calls return `Stale`.
pub struct Task {
    client: CoordinationClient,
    claim: ClaimRef,
    detail: TaskDetail,
    /// Whether it's known that earlier runs have left nothing to replay.
    pub(crate) is_new: bool,
    /// The last event after which the claim is known to have been valid.
    last_valid_csn: AtomicU64,
    pub(crate) claim_check: ClaimCheck,
    is_completed: AtomicBool,
    /// Set while the program has a claim of its own to finish. A worker looks after its claims itself.
    fails_on_drop: AtomicBool,
    /// It has a receiver for as long as a worker's handler is running.
    running: tokio::sync::watch::Sender<()>,
    pub(crate) claimed_in: Option<tokio::task::Id>,
    /// Set if a worker is running its handler.
    pub(crate) worker_mode: OnceLock<WorkerMode>,
    /// Set by the first step or wait.
    pub(crate) run: OnceLock<Arc<Run>>,
    /// Set by a Rust call that ends the run. It has a receiver for as long as a worker is polling the handler.
    pub(crate) must_drop_handler: tokio::sync::watch::Sender<bool>,
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task")
            .field("id", &self.short_id())
            .field("title", &self.title())
            .field("attempt", &self.attempt())
            .finish_non_exhaustive()
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if !*self.fails_on_drop.get_mut() || self.client.is_lost() {
            return;
        }

        let failure = match self.halt() {
            // Another attempt would make the same mistake.
            Some(halt) if halt.is_fatal() => halt,
            _ if std::thread::panicking() => Failure::retry("the program panicked before it had finished the task"),
            _ => Failure::retry("the program dropped the task without completing or failing it"),
        };
        let actor = self.client.actor().clone();
        match self.fail_request(&failure) {
            // If the claim has ended without this handle hearing of it, the backend refuses the request.
            Ok(Some(request)) => self
                .client
                .connection()
                .cancel_later(Cancellation::Fail(actor, Box::new(request))),
            Ok(None) | Err(_) => self.release_later(),
        }
        self.remember_release();
    }
}

impl Task {
    /// Fetches a newly claimed task. It returns to the queue unless the caller then keeps `claimed`.
    async fn fetch(client: CoordinationClient, claimed: &UnreadClaim) -> Result<Self> {
        let detail = claimed.read().await?;
        let claim = claimed.claim.clone();

        Ok(Self {
            client: client.for_claim(claim.token),
            claim: ClaimRef {
                claimed_task: None,
                ..claim
            },
            claim_check: ClaimCheck::new(&detail.task, claimed.new_at),
            detail,
            is_new: claimed.new_at.is_some(),
            last_valid_csn: AtomicU64::new(0),
            is_completed: AtomicBool::new(false),
            fails_on_drop: AtomicBool::new(false),
            running: tokio::sync::watch::Sender::new(()),
            claimed_in: tokio::task::try_id(),
            worker_mode: OnceLock::new(),
            run: OnceLock::new(),
            must_drop_handler: tokio::sync::watch::Sender::new(false),
        })
    }

    /// Returns the task's short ID, which other agents and CLI commands also accept.
    ///
    /// It gains a digit each time that the task is restarted after its work may have been undone, so that the
    /// idempotency keys that you build from it are new too.
    #[must_use]
    pub fn id(&self) -> &str {
        self.detail.task.renewed_id.as_deref().unwrap_or(&self.claim.key)
    }

    /// Returns the ID that the task is stored and listed under.
    #[doc(hidden)]
    #[must_use]
    pub fn short_id(&self) -> &str {
        &self.claim.key
    }

    /// Returns the short ID of the task that created this one as a subtask.
    #[must_use]
    pub fn parent_id(&self) -> Option<&str> {
        self.detail.task.facts().origin().map(|origin| origin.task)
    }

    /// Returns the name of the [group](crate::NewTask::group) that the task's creator has put it in.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        // A handler may pass this on to a new task, which can't name a companion.
        let group = self.detail().task.facts().group();
        group.filter(|name| agentcoord_core::task::split_companion(name).is_none())
    }

    /// Returns the session that claimed the task, so that a handler can create tasks or use a limiter.
    #[must_use]
    pub fn client(&self) -> &CoordinationClient {
        &self.client
    }

    /// Returns the title that the task had when it was claimed.
    #[must_use]
    pub fn title(&self) -> &str {
        &self.detail.task.title
    }

    /// Returns the task as it was when it was claimed, including long fields such as its description and payload.
    #[must_use]
    pub fn detail(&self) -> &TaskDetail {
        &self.detail
    }

    /// Returns the claim's fencing token, which an external resource can use to reject an outdated attempt.
    #[must_use]
    pub fn token(&self) -> Token {
        self.claim.token
    }

    /// Keeps the claim when this handle is dropped, for a task that something else will finish. The handle still works.
    pub fn detach(&self) {
        self.fails_on_drop.store(false, Ordering::Relaxed);
    }

    /// Ties this task to a lock. Once the lock is no longer held, writes through this handle fail with `Stale`.
    #[must_use]
    pub fn under(mut self, lock: &FileLock) -> Self {
        self.client = self.client.under(lock.number());
        self
    }

    /// Locks a file on behalf of this task. The lock is released along with the claim, and conflicts with the locks of
    /// all other tasks. Otherwise, it works like [`CoordinationClient::lock_file`].
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// # coord.create_task("Add /health").await?;
    /// # let task = coord.claim_task([]).await?.expect("a task");
    /// let lock = task.lock_file("src/api.rs").wait(Duration::from_secs(60)).await?;
    /// // Edit the file here.
    /// lock.release().await?;
    /// task.complete(()).await?;
    /// # Ok(coord.close().await?) }
    /// ```
    #[track_caller]
    pub fn lock_file<Kind>(&self, path: impl PathLike<Kind>) -> LockBuilder {
        LockBuilder::new(self.client.clone(), Some(self.owner().lane), [path.into_path()])
    }

    /// Like [`Task::lock_file`], but locks several files atomically.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(
            self.client.clone(),
            Some(self.owner().lane),
            paths.into_iter().map(PathLike::into_path),
        )
    }

    /// Returns the owner of this task's locks. Use it as the parent of a child session, or pass it to a command in the
    /// `AGENTCOORD_OWNER` environment variable.
    #[must_use]
    #[doc(hidden)]
    pub fn owner(&self) -> Owner {
        Owner {
            session: self.client.session_id().clone(),
            lane: Lane::of_claim(&self.claim.key, self.claim.token),
        }
    }

    /// Returns which attempt this is, starting from 1.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.claim.attempt
    }

    /// Decodes the task's payload. A missing payload is treated as `null`.
    ///
    /// # Errors
    /// Fails if the payload can't be deserialized as a `T`, or if the task has further arguments, which it mustn't run
    /// without. To accept those, use [`Task::payload_and_arguments`].
    pub fn payload<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        if self.detail.arguments.is_some() {
            return Err(serde::de::Error::custom(
                "the task has further arguments, which this handler doesn't take",
            ));
        }
        let (payload, serde::de::IgnoredAny) = self.payload_and_arguments()?;
        Ok(payload)
    }

    /// Decodes the task's payload, and its [further arguments](NewTask::arguments()), which are `{}` if it has none.
    /// Give `A` the attribute `#[serde(deny_unknown_fields)]`, so that an argument from a newer deploy isn't ignored.
    ///
    /// # Errors
    /// Fails if they can't be deserialized as a `T` and an `A`.
    pub fn payload_and_arguments<T: DeserializeOwned, A: DeserializeOwned>(&self) -> Result<(T, A), serde_json::Error> {
        let payload = serde_json::from_str(self.detail.payload.as_deref().unwrap_or("null"))?;
        let arguments = serde_json::from_str(self.detail.arguments.as_deref().unwrap_or("{}"))?;
        Ok((payload, arguments))
    }

    /// Returns the outcomes of the tasks that this one depends on, in the order of `depends_on`. They're all
    /// completed, or this task couldn't have been claimed, but some may have been [pruned](OutcomeKind::Pruned) since.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn dependency_results(&self) -> Result<Vec<TaskOutcome>> {
        self.client.connection().dependency_results(&self.detail).await
    }

    /// Returns the headers of the [trace](NewTask::trace_context) that the task belongs to, for an OpenTelemetry
    /// propagator to extract. The map is empty if it has none.
    ///
    /// # Errors
    /// `Corrupt` if they're unreadable.
    #[expect(clippy::unused_async, reason = "programs await it")]
    pub async fn trace_context(&self) -> Result<HashMap<String, String>> {
        let Some(json) = &self.detail.task.trace_context else {
            return Ok(HashMap::new());
        };
        serde_json::from_str(json).map_err(|error| Error::corrupt("a trace context", error))
    }

    /// Releases the task in the background, for use in `Drop`.
    pub(crate) fn release_later(&self) {
        self.client.connection().unclaim_later(self.client.actor(), &self.claim);
    }

    /// Sends a request that changes this task, and returns its new status.
    async fn update<V: Verb<Reply = TaskChanged>>(&self, request: V) -> Result<TaskStatus> {
        Ok(self.client.run(request).await?.status)
    }

    /// Like [`Task::update`], for a request that ends the claim.
    async fn end<V: Verb<Reply = TaskChanged>>(&self, request: V) -> Result<TaskStatus> {
        // If this gave up, the caller's `?` would drop the task, and record a failed attempt instead of its outcome.
        let status = if self.fails_on_drop.load(Ordering::Relaxed) {
            self.client.retrying_forever().run(request).await?.status
        } else {
            self.update(request).await?
        };
        self.remember_release();
        Ok(status)
    }

    /// Records that the claim is over, so that it's released if Redis brings it back.
    pub(crate) fn remember_release(&self) {
        self.detach();
        self.claim_check.forget();
        self.client.connection().cancellations().remember_release(self.token());
    }

    fn key(&self) -> String {
        self.claim.key.clone()
    }

    /// Marks the task as started. This is optional, and shows up in task listings.
    ///
    /// # Errors
    /// `Stale` if the claim is over, for example because another agent now has the task.
    pub async fn start(&self) -> Result<()> {
        let request = StartTask {
            key: self.key(),
            token: self.token(),
        };
        self.update(request).await.map(drop)
    }

    /// Records that the task's handler has made progress. The next heartbeat reports it.
    #[doc(hidden)]
    pub fn record_progress(&self) {
        if let Some(handler) = self.client.calling_handler() {
            handler.record_progress();
        }
    }

    /// Renews the claim, so that it expires `lease` from now.
    ///
    /// # Errors
    /// `Stale` if the claim is over.
    pub async fn extend(&self, lease: Duration) -> Result<()> {
        let request = ExtendTask {
            key: self.key(),
            token: self.token(),
            lease: millis(lease),
        };
        let extended = self.update(request).await;
        self.claim_check.forget();
        extended.map(drop)
    }

    /// Completes the task with a result. Pass `()` if there isn't one.
    ///
    /// # Errors
    /// - `Stale` if the claim is over. Nothing is written.
    /// - `Invalid` if the result exceeds 8 MiB or can't be encoded as JSON. The task stays claimed.
    pub async fn complete(&self, result: impl Serialize + Send) -> Result<()> {
        self.complete_raw(encode_result(&result)?).await
    }

    /// Like [`Task::complete`], for a result that's already JSON text.
    #[doc(hidden)]
    pub async fn complete_raw(&self, result: Option<String>) -> Result<()> {
        self.check_completion().await;
        self.require_unhalted()?;
        let request = self.complete_request(result);
        request.validate()?;
        self.conclude_success().await;
        self.end(request).await?;
        self.is_completed.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Returns whether the task was completed through this handle, which saves a worker from asking the backend.
    pub(crate) fn is_completed(&self) -> bool {
        self.is_completed.load(Ordering::Relaxed)
    }

    pub(crate) fn complete_request(&self, result: Option<String>) -> CompleteTask {
        CompleteTask::new(self.key(), self.detail.task.id.clone(), self.token(), result)
    }

    /// Records a failed attempt, and returns the task's new status. Pass any error, or a [`Failure`] to control whether
    /// the task is retried.
    ///
    /// # Errors
    /// `Stale` if the claim is over, in which case nothing is written.
    pub async fn fail(&self, failure: impl Into<Failure> + Send) -> Result<TaskStatus> {
        let failure = self.vet_failure(failure.into())?;
        let failure = self.conclude_failure(failure).await;
        match self.fail_request(&failure)? {
            Some(request) => self.end(request).await,
            None => self.put_back(&failure).await,
        }
    }

    /// Returns the task to the queue, for a failure that doesn't count as an attempt.
    pub(crate) async fn put_back(&self, failure: &Failure) -> Result<TaskStatus> {
        let key = self.key();
        let token = self.token();

        match failure.policy() {
            RetryPolicy::Snooze(delay) => {
                let reason = Some(failure.reason().to_owned());
                self.end(SnoozeTask {
                    key,
                    token,
                    delay: millis(*delay),
                    reason,
                    task_reason: TaskReason::Plain,
                })
                .await
            }
            RetryPolicy::Wait(suspension) => self.end(ParkTask::new(key, token, (**suspension).clone())).await,
            _ => self.end(ReleaseTask { key, token }).await,
        }
    }

    /// Builds the request that records a failure. Returns `None` if the task should just go back in the queue.
    pub(crate) fn fail_request(&self, failure: &Failure) -> Result<Option<FailTask>> {
        let retry = match failure.policy() {
            RetryPolicy::Retry => true,
            RetryPolicy::Fatal => false,
            RetryPolicy::PutBack | RetryPolicy::Snooze(_) | RetryPolicy::Wait(_) => return Ok(None),
        };

        let task = &self.detail.task;
        let agent = task.name.as_deref().unwrap_or_default();
        let audit = Entry::dead_letter(agent, &task.key, &task.title).encode()?;

        let reason = failure.reason().to_owned();
        Ok(Some(FailTask {
            is_refusal: failure.refused_call().is_some(),
            min_delay: failure.min_delay().map(agentcoord_core::time::millis),
            ..FailTask::new(self.key(), self.token(), reason, retry, audit)
        }))
    }

    /// Returns the task to the queue after `delay`, without counting the attempt. A worker's handler can also return
    /// [`Failure::snooze`].
    ///
    /// This frees the claim's locks. The task keeps its place in the queue, and shows `reason` as its note in the
    /// meantime. It can be snoozed any number of times, so fail it outright if waiting won't help.
    ///
    /// # Errors
    /// `Stale` if the claim is over, and `Invalid` for a delay of more than ten years.
    pub async fn snooze(&self, delay: Duration, reason: impl Display + Send) -> Result<()> {
        self.fail(Failure::snooze(delay, reason)).await.map(drop)
    }

    /// Gives up the claim, and returns the task to its place in the queue.
    ///
    /// # Errors
    /// `Stale` if the claim is over, in which case nothing is written.
    pub async fn release(&self) -> Result<()> {
        self.fail(Failure::put_back("the program released it")).await.map(drop)
    }
}

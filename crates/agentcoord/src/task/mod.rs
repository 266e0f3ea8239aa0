//! Tasks of an agent: create, claim, work on and end them.

mod complete_and_claim;
mod failure;
mod outcome;
mod tags;
mod wait;

use std::fmt::Display;
use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::ids::{IdPrefix, Token};
use agentcoord_core::op::Verb;
use agentcoord_core::owner::{Lane, Owner};
use agentcoord_core::store::Backend;
use agentcoord_core::task::{
    CancelTask, Claim, ClaimRef, ClaimTask, CompleteTask, CreateTasks, CreatedTask, EditTask, ExtendTask, FailTask,
    NewTask, ProgressTask, RedriveTask, ReleaseTask, SettleTask, SnoozeTask, StartTask, TaskChanged, TaskDetail,
    TaskStatus,
};
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result, boxed};
pub use complete_and_claim::CompleteAndClaimBuilder;
pub(crate) use complete_and_claim::Ending;
pub use failure::Failure;
pub(crate) use failure::{Outcome, RetryPolicy, as_json};
pub use outcome::{OutcomeKind, TaskOutcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use tags::Tags;
pub use wait::{WaitTaskBuilder, WaitTasksBuilder};

use crate::audit_entry::Entry;
use crate::connection::{Claimed, News, SAFETY};
use crate::lock::{FileLock, LockBuilder};
use crate::lock_paths::lock_paths;
use crate::session::{CoordinationClient, Pending, waits};

impl CoordinationClient {
    /// Creates a task, from a title or a [`NewTask`].
    ///
    /// # Errors
    /// `Invalid` for bad input; `NotFound` when it depends on an unknown task; `Refused` when an idempotency key was
    /// used before for another task.
    pub async fn create_task(&self, task: impl Into<NewTask> + Send) -> Result<CreatedTask> {
        let created = self.create_tasks(vec![task.into()]).await?;
        created
            .into_iter()
            .next()
            .ok_or_else(|| Error::unavailable("the engine answered no task"))
    }

    /// Creates any number of tasks, in order. As many as possible are created in one step, and each step is atomic. The
    /// paths that they touch are named as in [`CoordinationClient::lock_file`].
    ///
    /// # Errors
    /// As [`CoordinationClient::create_task`]. The tasks of earlier steps exist then; with idempotency keys, the same
    /// call continues from there.
    pub async fn create_tasks(&self, mut tasks: Vec<NewTask>) -> Result<Vec<CreatedTask>> {
        for task in &mut tasks {
            let root = &self.connection().config().root;
            let paths = lock_paths(root, self.cwd(), &task.touches)?;
            task.touches = paths.iter().map(ToString::to_string).collect();
        }
        let mut created = Vec::with_capacity(tasks.len());
        while !tasks.is_empty() {
            let later = tasks.split_off(CreateTasks::chunk(tasks.iter()));
            let chunk = std::mem::replace(&mut tasks, later);
            created.extend(self.run(CreateTasks::new(chunk)).await?.items);
        }
        Ok(created)
    }

    /// Reads a task as it is now, including its description, payload and result.
    ///
    /// # Errors
    /// `NotFound`, `Invalid` or `Ambiguous` for a bad ID.
    pub async fn task(&self, id: &str) -> Result<TaskDetail> {
        let id = IdPrefix::parse("id", id)?;
        self.store().await?.tasks().show(&id).await
    }

    /// Changes some fields of a task in one atomic step, and leaves the others as they are.
    ///
    /// ```no_run
    /// # async fn example(client: agentcoord::CoordinationClient, id: &str) -> agentcoord::Result<()> {
    /// client.edit_task(id, |task| task.title("Fix the login").priority(5)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `NotFound`; `Invalid` for a bad value, in which case nothing is changed.
    pub async fn edit_task(&self, id: &str, edit: impl FnOnce(EditTask) -> EditTask + Send) -> Result<()> {
        let task = self.store().await?.tasks().find(&IdPrefix::parse("id", id)?).await?;
        self.run(edit(EditTask::new(task.record.id))).await.map(drop)
    }

    /// Cancels a task, also a claimed one; the worker is notified ([`Task::lost`]).
    ///
    /// # Errors
    /// `NotFound`; `WrongState` when the task has ended.
    pub async fn cancel_task(&self, id: &str, reason: Option<String>) -> Result<()> {
        self.run(CancelTask {
            key: id.to_owned(),
            reason,
        })
        .await
        .map(drop)
    }

    /// Completes a task that no agent has begun, because its work was done elsewhere.
    ///
    /// # Errors
    /// `NotFound`; `WrongState` when an agent has begun it, or when it has ended.
    pub async fn settle_task(&self, id: &str, note: Option<String>) -> Result<()> {
        self.run(SettleTask {
            key: id.to_owned(),
            note,
        })
        .await
        .map(drop)
    }

    /// Puts a failed, cancelled or dead task back into the queue with a full set of attempts. Returns its new state.
    ///
    /// # Errors
    /// `NotFound`; `WrongState` when the task has not ended or is completed.
    pub async fn redrive_task(&self, id: &str) -> Result<TaskStatus> {
        Ok(self.run(RedriveTask { key: id.to_owned() }).await?.status)
    }

    /// Describes a claim for the best task that carries any of the tags: `"backend"`, `["backend", "docs"]`, or `[]`
    /// for any task. Awaiting it returns at once, unless [`wait`](ClaimBuilder::wait) is set.
    pub fn claim_task(&self, tags: impl Tags) -> ClaimBuilder<'_> {
        let body = ClaimTask {
            wait: Some(0),
            ..ClaimTask::new(tags.into_list())
        };
        ClaimBuilder { client: self, body }
    }

    /// Claims a certain task without waiting. The claim lasts for the task's own lease, else for the session;
    /// [`Task::extend`] sets another time.
    ///
    /// # Errors
    /// `NotFound`; `Held` when another agent has it; `WrongState` when it is not pending; `Refused` when it requires a
    /// capability that the agent lacks.
    pub async fn claim_task_by_id(&self, id: &str) -> Result<Task> {
        let body = ClaimTask {
            id: Some(id.to_owned()),
            wait: Some(0),
            ..ClaimTask::new(Vec::new())
        };
        let claimed = claim(self, body).await?;
        claimed.ok_or_else(|| Error::unavailable("the engine answered no task"))
    }
}

/// A claim to be made. Await it.
#[derive(Debug)]
#[must_use = "a task is claimed when it is awaited"]
pub struct ClaimBuilder<'a> {
    client: &'a CoordinationClient,
    body: ClaimTask,
}

impl ClaimBuilder<'_> {
    /// Sets how long to wait for a task; `Duration::MAX` is without limit. Default: not at all.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.body.wait = waits(wait);
        self
    }

    /// Sets the lease of the claim. Default: the task's own lease, else as long as the session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.body.lease = Some(millis(lease));
        self
    }
}

impl<'a> IntoFuture for ClaimBuilder<'a> {
    type Output = Result<Option<Task>>;
    type IntoFuture = Pending<'a, Option<Task>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { claim(self.client, self.body).await })
    }
}

#[boxed]
pub(crate) async fn claim(client: &CoordinationClient, body: ClaimTask) -> Result<Option<Task>> {
    match client.connection().claim(client.actor(), body).await? {
        Claim::Claimed(claim) => {
            let claimed = Claimed::new(client.connection().clone(), client.actor().clone(), claim);
            Task::read(client.clone(), claimed).await.map(Some)
        }
        Claim::Queued { .. } | Claim::Nothing { .. } | Claim::Lapsed { .. } => Ok(None),
    }
}

/// A claimed task. It stays claimed until it is completed, failed or released, its lease ends, or the session ends;
/// dropping it does nothing. A call that was refused or had no answer can be repeated; once the claim is over, it
/// returns `Stale`.
#[derive(Debug)]
pub struct Task {
    client: CoordinationClient,
    claim: ClaimRef,
    detail: TaskDetail,
}

impl Task {
    /// Reads the task of a claim. A task that cannot be read is put back.
    pub(crate) async fn read(client: CoordinationClient, claimed: Claimed) -> Result<Self> {
        let detail = claimed.read().await?;
        Ok(Self {
            claim: ClaimRef {
                claimed_task: None,
                ..claimed.keep()
            },
            client,
            detail,
        })
    }

    /// Returns the short id, which other agents and commands can use too.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.claim.key
    }

    /// Returns the title that the task had when it was claimed.
    #[must_use]
    pub fn title(&self) -> &str {
        &self.detail.task.title
    }

    /// Returns the task as it was when it was claimed, with its long texts.
    #[must_use]
    pub fn detail(&self) -> &TaskDetail {
        &self.detail
    }

    /// Returns the fencing token of the claim, with which a resource can refuse an outdated run.
    #[must_use]
    pub fn token(&self) -> Token {
        self.claim.token
    }

    /// Binds this task to a lock: once the lock has ended, writes through this task are refused as stale.
    #[must_use]
    pub fn under(mut self, lock: &FileLock) -> Self {
        self.client = self.client.under(lock.number());
        self
    }

    /// Describes a lock on one file for the work on this task. It ends with the claim and excludes the locks of all
    /// other tasks; otherwise it is as [`CoordinationClient::lock_file`] describes it.
    #[track_caller]
    pub fn lock_file(&self, path: impl Into<String>) -> LockBuilder {
        self.lock_files([path])
    }

    /// Describes one lock on several files for the work on this task.
    #[track_caller]
    pub fn lock_files<P: Into<String>>(&self, paths: impl IntoIterator<Item = P>) -> LockBuilder {
        LockBuilder::new(self.client.clone(), self.owner().lane, paths)
    }

    /// Returns the owner of this task's locks, for a session below it, or for a command in its environment as
    /// `AGENTCOORD_OWNER`.
    #[must_use]
    pub fn owner(&self) -> Owner {
        Owner {
            session: self.client.session_id().clone(),
            lane: Lane::of_claim(&self.claim.key, self.claim.token),
        }
    }

    /// Returns the number of this attempt, from 1.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.claim.attempt
    }

    /// Returns the longest pause before the next attempt if this one fails; none for the last attempt.
    pub(crate) fn longest_pause(&self) -> Option<Duration> {
        let task = &self.detail.task;
        let has_more = self.attempt() < task.max_attempts;
        has_more.then(|| Duration::from_millis(task.backoff.unwrap_or_default().longest_pause(self.attempt())))
    }

    /// Decodes the payload; a task without payload has `null`.
    ///
    /// # Errors
    /// When the payload is not what `T` expects.
    pub fn payload<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_str(self.detail.payload.as_deref().unwrap_or("null"))
    }

    /// Returns the outcomes of the tasks that this one depends on, in the order they were created. They're all
    /// completed, or this task couldn't have been claimed, but some may have been [pruned](OutcomeKind::Pruned) since.
    ///
    /// # Errors
    /// `Unavailable` if the backend can't be reached.
    pub async fn dependency_results(&self) -> Result<Vec<TaskOutcome>> {
        self.client.connection().dependency_results(&self.detail).await
    }

    /// Resolves when the claim is over: the task was cancelled, its lease has ended, another agent has it, or the
    /// session has ended.
    ///
    /// # Cancel safety
    /// Cancel-safe.
    pub async fn lost(&self) {
        self.over(None).await;
    }

    /// Resolves as [`Task::lost`] does, but skips the first check, for a claim that has just been made.
    pub(crate) async fn lost_later(&self) {
        self.over(Some(self.lease())).await;
    }

    /// Returns the lease of the claim when the task was read.
    fn lease(&self) -> Duration {
        let task = &self.detail.task;
        let bounds = task.claimed_at.zip(task.deadline_at);
        bounds.map_or(Duration::MAX, |(from, to)| {
            Duration::from_millis(to.saturating_sub(from))
        })
    }

    /// Resolves when the claim is over. `known` is its remaining time, if that need not be asked.
    #[boxed]
    async fn over(&self, mut known: Option<Duration>) {
        let taken = async {
            let mut news = News::about(self.detail.task.ticket.as_ref(), self.client.connection());
            loop {
                let left = match known.take() {
                    Some(left) => Ok(Some(left)),
                    None => self.time_left().await,
                };
                let pause = match left {
                    Ok(None) => return,
                    Ok(Some(left)) => left.min(SAFETY),
                    // A failed check says nothing about the claim. The session reports its own end.
                    Err(_) => SAFETY,
                };
                news.next(pause).await;
            }
        };
        tokio::select! {
            () = self.client.lost() => {}
            () = taken => {}
        }
    }

    /// Returns the remaining time of the claim; none when it is over.
    async fn time_left(&self) -> Result<Option<Duration>> {
        let connection = self.client.connection();
        // Listens before it asks, so that no change is missed.
        connection.subscribe_to_tickets().await?;
        let store = connection.store().await?;
        let now = store.tasks().find(&IdPrefix::parse("id", self.id())?).await?;
        if now.token != Some(self.claim.token) {
            return Ok(None);
        }
        let Some(deadline) = now.deadline else {
            return Ok(Some(Duration::MAX));
        };
        let (_, clock) = store.now().await?;
        let left = deadline.saturating_sub(clock.now);
        // The lease clock counts whole milliseconds.
        Ok((left > 0).then(|| Duration::from_millis(left + 1)))
    }

    /// Puts the task back in the background, for use in `Drop`.
    pub(crate) fn release_later(&self) {
        self.client.connection().unclaim_later(self.client.actor(), &self.claim);
    }

    async fn change<V: Verb<Reply = TaskChanged>>(&self, body: V) -> Result<TaskStatus> {
        Ok(self.client.run(body).await?.status)
    }

    fn key(&self) -> String {
        self.claim.key.clone()
    }

    /// Marks the task as started, which listings show. This is optional.
    ///
    /// # Errors
    /// `Stale` when another agent has the task now; so for all methods below.
    pub async fn start(&self) -> Result<()> {
        self.change(StartTask {
            key: self.key(),
            token: self.token(),
        })
        .await
        .map(drop)
    }

    /// Reports progress, so that the agent does not count as stuck.
    ///
    /// # Errors
    /// `Stale`.
    pub async fn progress(&self, note: impl Into<String> + Send, percent: Option<u8>) -> Result<()> {
        let body = ProgressTask {
            key: self.key(),
            token: self.token(),
            note: Some(note.into()),
            percent,
        };
        self.change(body).await.map(drop)
    }

    /// Sets the deadline of the claim to `lease` from now.
    ///
    /// # Errors
    /// `Stale`.
    pub async fn extend(&self, lease: Duration) -> Result<()> {
        self.change(ExtendTask {
            key: self.key(),
            token: self.token(),
            lease: millis(lease),
        })
        .await
        .map(drop)
    }

    /// Completes the task with a result; `()` is none.
    ///
    /// # Errors
    /// `Stale`, and then nothing was written; `Invalid` for a result that is too long or no JSON, and the task stays
    /// claimed.
    pub async fn complete(&self, result: impl Serialize + Send) -> Result<()> {
        let body = self.completion(as_json(&result)?);
        self.change(body).await.map(drop)
    }

    fn completion(&self, result: Option<String>) -> CompleteTask {
        CompleteTask::new(self.key(), self.detail.task.id.clone(), self.token(), result)
    }

    /// Records that the task was not done: any error, or a [`Failure`], which says whether another attempt may help.
    ///
    /// # Errors
    /// `Stale`, and then nothing was written.
    pub async fn fail(&self, failure: impl Into<Failure> + Send) -> Result<TaskStatus> {
        let failure = failure.into();
        match self.failure(&failure)? {
            Some(body) => self.change(body).await,
            None => self.put_back(&failure).await,
        }
    }

    /// Returns the task to the queue, for a failure that doesn't count as an attempt.
    pub(crate) async fn put_back(&self, failure: &Failure) -> Result<TaskStatus> {
        let RetryPolicy::Snooze(delay) = failure.policy() else {
            return self.release().await.map(|()| TaskStatus::Pending);
        };

        self.change(SnoozeTask {
            key: self.key(),
            token: self.token(),
            delay: millis(delay),
            reason: Some(failure.reason().to_owned()),
        })
        .await
    }

    /// Returns the request that records a failure; none when the task is put back.
    fn failure(&self, failure: &Failure) -> Result<Option<FailTask>> {
        let retry = match failure.policy() {
            RetryPolicy::Retry => true,
            RetryPolicy::Fatal => false,
            RetryPolicy::PutBack | RetryPolicy::Snooze(_) => return Ok(None),
        };
        let task = &self.detail.task;
        let agent = task.name.as_deref().unwrap_or_default();
        let audit = Entry::dead_letter(agent, &task.key, &task.title, failure.reason()).encode()?;
        Ok(Some(FailTask::new(
            self.key(),
            self.token(),
            failure.reason().to_owned(),
            retry,
            audit,
        )))
    }

    /// Returns the task to the queue after `delay`, without counting the attempt. In a worker's handler, return
    /// [`Failure::snooze`] instead.
    ///
    /// This frees the claim's locks. The task keeps its place in the queue, and shows `reason` as its note in the
    /// meantime. It can be snoozed any number of times, so fail it outright if waiting won't help.
    ///
    /// # Errors
    /// `Stale` if the claim is over, and `Invalid` for a delay of more than ten years.
    pub async fn snooze(&self, delay: Duration, reason: impl Display + Send) -> Result<()> {
        self.put_back(&Failure::snooze(delay, reason)).await.map(drop)
    }

    /// Puts the task back to its place in the queue.
    ///
    /// # Errors
    /// `Stale`, and then nothing was written.
    pub async fn release(&self) -> Result<()> {
        self.change(ReleaseTask {
            key: self.key(),
            token: self.token(),
        })
        .await
        .map(drop)
    }
}

//! Creating, changing and claiming the tasks in the queue.

use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::task::{
    CancelTask, ClaimTask, CreateTasks, CreatedTask, EditTask, NewTask, RedriveTask, TaskDetail, TaskStatus,
};
use agentcoord_core::time::millis;
use agentcoord_core::workflow::RestartTask;
use agentcoord_core::{Error, Result, limits};

use super::{Tags, Task, claim};
use crate::paths::lock_paths::lock_paths;
use crate::session::{BuilderFuture, CoordinationClient, timeout_millis};

impl CoordinationClient {
    /// Creates a task from a title or a [`NewTask`], which may be in a [group](NewTask::group).
    ///
    /// ```
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let build = coord.create_task("Build the site").await?;
    /// let deploy = NewTask::titled("Deploy the site").tag("deploy").payload("staging")?;
    /// coord.create_task(deploy.depends_on(build.id())).await?;
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// - `Invalid` if a field is invalid.
    /// - `NotFound` if the task depends on one that doesn't exist.
    /// - `Refused` if its idempotency key has already been used for a different task.
    pub async fn create_task<R>(&self, task: impl Into<NewTask<R>> + Send) -> Result<CreatedTask<R>> {
        let created = self.create_tasks(vec![task.into()]).await?;
        created.into_iter().next().ok_or_else(no_task_returned)
    }

    /// Creates any number of tasks, in order. To mix result types, call [`NewTask::untyped`] on each.
    ///
    /// They're sent in as few batches as possible, and each batch is atomic. The paths that they touch use the same
    /// format as [`CoordinationClient::lock_file`].
    ///
    /// ```
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let template = NewTask::titled("Resize an image").tag("images").priority(5);
    /// let mut tasks = Vec::new();
    /// for file in ["logo.png", "banner.png"] {
    ///     tasks.push(template.with_new_id().payload(file)?);
    /// }
    ///
    /// let created = coord.create_tasks(tasks).await?;
    /// assert_ne!(created[0].id(), created[1].id());
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// The same as [`CoordinationClient::create_task`]. Tasks from earlier batches will already have been created. If
    /// you gave them idempotency keys, you can repeat the call to pick up where it left off.
    pub async fn create_tasks<R>(&self, tasks: Vec<NewTask<R>>) -> Result<Vec<CreatedTask<R>>> {
        let tasks = Vec::from_iter(tasks.into_iter().map(NewTask::untyped));
        let mut created = Vec::with_capacity(tasks.len());
        self.create_tasks_into(tasks, &mut created).await?;

        let with_type = |task: CreatedTask| CreatedTask::new(task.key, task.duplicate);
        Ok(created.into_iter().map(with_type).collect())
    }

    /// Like [`CoordinationClient::create_tasks`], for callers that need to know how far a failed call got.
    #[doc(hidden)]
    pub async fn create_tasks_into(&self, mut tasks: Vec<NewTask>, created: &mut Vec<CreatedTask>) -> Result<()> {
        self.resolve_touches(&mut tasks)?;

        for batch in CreateTasks::split(tasks) {
            created.extend(self.create_batch(batch).await?);
        }
        Ok(())
    }

    pub(crate) async fn create_batch(&self, batch: CreateTasks) -> Result<Vec<CreatedTask>> {
        let _call = self.begin_call();
        Ok(self.connection().create_tasks(self.actor(), batch).await?.items)
    }

    /// Makes the paths that the tasks touch relative to the workspace's root.
    pub(crate) fn resolve_touches(&self, tasks: &mut [NewTask]) -> Result<()> {
        let root = &self.connection().config().root;
        for task in tasks {
            let paths = lock_paths(root, self.cwd(), &task.touches)?;
            task.touches = paths.iter().map(ToString::to_string).collect();
        }
        Ok(())
    }

    /// Fetches a task's current state, including its description, payload and result.
    ///
    /// ```
    /// use std::time::SystemTime;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let created = coord.create_task("Build the site").await?;
    ///
    /// let task = coord.task(created.id()).await?.task;
    /// assert_eq!(task.status, agentcoord::task::TaskStatus::Pending);
    /// let created_at: SystemTime = task.created_at();
    /// # assert!(created_at.elapsed()?.as_secs() < 3_600);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound`, `Invalid` or `Ambiguous` for a bad ID.
    pub async fn task(&self, id: &str) -> Result<TaskDetail> {
        let id = IdPrefix::parse("id", id)?;
        self.store().await?.tasks().show(&id).await
    }

    /// Returns the ID of the newest task that was created with an idempotency [key](NewTask::key()). That works for at
    /// least as long as the key lasts.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.create_task(agentcoord::NewTask::titled("Answer a ticket").key("ticket/7")).await?;
    ///
    /// let id = coord.find_task("ticket/7").await?;
    /// coord.send_to_task(&id, "Any news?").await?;
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound` if no task has that key.
    pub async fn find_task(&self, key: &str) -> Result<String> {
        Ok(self.store().await?.find_task_by_key(key).await?.key)
    }

    /// Changes some fields of a task in one transaction, and leaves the others as they are.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let created = coord.create_task("Fix it").await?;
    /// coord.edit_task(created.id(), |task| task.title("Fix the login").priority(5)).await?;
    /// # assert_eq!(coord.task(created.id()).await?.task.priority, 5);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, or `Invalid` for a bad value, in which case nothing is changed.
    pub async fn edit_task(&self, id: &str, edit: impl FnOnce(EditTask) -> EditTask + Send) -> Result<()> {
        let id = IdPrefix::parse("id", id)?;
        let task = self.store().await?.tasks().find(&id).await?;
        self.run(edit(EditTask::new(task.record.id))).await.map(drop)
    }

    /// Cancels a task, even if it has been claimed. Its worker is notified through [`Task::lost`]. Its pending
    /// [request](Task::approval) and unfinished [subtasks](Task::subtasks) are cancelled too.
    ///
    /// ```
    /// use agentcoord::task::TaskStatus;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let created = coord.create_task("Build the site").await?;
    /// coord.cancel_task(created.id(), Some("no longer needed".into())).await?;
    /// assert_eq!(coord.task(created.id()).await?.task.status, TaskStatus::Cancelled);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, or `WrongState` if it has already finished.
    pub async fn cancel_task(&self, id: &str, reason: Option<String>) -> Result<()> {
        let request = CancelTask::new(id.to_owned(), reason);
        self.run(request).await?;
        self.connection().finish_cancelling().await;
        Ok(())
    }

    /// Retries a failed, cancelled, dead or parked task, by returning it to the queue with a full set of attempts. Returns its
    /// new status.
    ///
    /// It keeps its [saved steps](Task::step). If a denied request ended it, it asks again, and if failed subtasks
    /// did, it retries them.
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, or `WrongState` if it's completed or hasn't finished yet. `Refused` if its
    /// key has passed to a newer task, or if a cleanup or a later step may have undone its steps.
    pub async fn retry_task(&self, id: &str) -> Result<TaskStatus> {
        Ok(self.run(RedriveTask::new(id.to_owned())).await?.status)
    }

    /// Like [`CoordinationClient::retry_task`], but builds on the saved steps even if they may have been undone. It also
    /// runs a step that a replay has refused as a rename, or for coming before an approval that wasn't granted.
    ///
    /// # Errors
    /// The same as `retry_task`, except that undone steps aren't refused.
    pub async fn resume_task(&self, id: &str) -> Result<TaskStatus> {
        Ok(self.run(RedriveTask::resuming(id.to_owned())).await?.status)
    }

    /// Like [`CoordinationClient::retry_task`], but forgets the task's saved steps, and cancels its pending request and
    /// unfinished subtasks. This also works on a task that's waiting.
    ///
    /// # Errors
    /// `NotFound` if the task doesn't exist, or `WrongState` if it isn't waiting, parked, failed, cancelled or dead.
    /// `Refused` if its key has passed to a newer task.
    pub async fn restart_task(&self, id: &str) -> Result<TaskStatus> {
        let restarted = self.run(RestartTask { key: id.to_owned() }).await?;
        self.connection().finish_cancelling().await;
        Ok(restarted.status)
    }

    /// Claims the next task that has at least one of `tags`. Pass `"backend"`, `["backend", "docs"]`, or `[]` for any
    /// task.
    ///
    /// Await the builder to make the claim. If no task is ready, it returns `None` immediately, unless you set
    /// [`wait`](ClaimBuilder::wait).
    ///
    /// This empties a queue. If a `?` returns early, the dropped [`Task`] counts as a failed attempt. For concurrency and
    /// a graceful shutdown, use a [`Worker`](crate::worker::Worker) instead.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// # coord.create_task(agentcoord::NewTask::titled("Shout").tag("shout").payload("hello")?).await?;
    /// while let Some(task) = coord.claim_task("shout").await? {
    ///     let text: String = task.payload()?;
    ///     task.complete(text.to_uppercase()).await?;
    /// }
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn claim_task(&self, tags: impl Tags) -> ClaimBuilder<'_> {
        let request = ClaimTask {
            wait: Some(0),
            default_attempts: limits::LIBRARY_ATTEMPTS,
            ..ClaimTask::new(tags.into_list())
        };
        ClaimBuilder { client: self, request }
    }

    /// Claims a specific task, without waiting.
    ///
    /// The claim lasts for the task's own lease if it has one, and otherwise for as long as the session. Call
    /// [`Task::extend`] to change that.
    ///
    /// # Errors
    /// - `NotFound` if the task doesn't exist.
    /// - `Held` if another agent has claimed it.
    /// - `WrongState` if it isn't pending.
    /// - `Refused` if it requires a capability that this agent doesn't have.
    ///
    /// # Cancel safety
    /// The same as [`ClaimBuilder`].
    pub async fn claim_task_by_id(&self, id: &str) -> Result<Task> {
        let request = ClaimTask {
            id: Some(id.to_owned()),
            wait: Some(0),
            default_attempts: limits::LIBRARY_ATTEMPTS,
            ..ClaimTask::new(Vec::new())
        };

        claim(self, request, false).await?.ok_or_else(no_task_returned)
    }
}

fn no_task_returned() -> Error {
    Error::unavailable("the backend did not return a task")
}

/// Builds a claim request. Await it to claim a task.
///
/// # Cancel safety
/// Dropping the future withdraws the request. If a task was claimed in the meantime, it returns to the queue, and the
/// attempt doesn't count.
#[derive(Debug)]
#[must_use = "a task is claimed when it is awaited"]
pub struct ClaimBuilder<'a> {
    client: &'a CoordinationClient,
    request: ClaimTask,
}

impl ClaimBuilder<'_> {
    /// Sets how many attempts the task gets if it has no limit of its own.
    #[doc(hidden)]
    pub fn default_attempts(mut self, attempts: u32) -> Self {
        self.request.default_attempts = attempts;
        self
    }

    /// Sets how long to wait for a task. Pass `Duration::MAX` to wait indefinitely. The default is not to wait.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.request.wait = timeout_millis(wait);
        self
    }

    /// Sets the claim's lease. Defaults to the task's own lease. If it has none, the claim lasts as long as the
    /// session.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.request.lease = Some(millis(lease));
        self
    }
}

impl<'a> IntoFuture for ClaimBuilder<'a> {
    type Output = Result<Option<Task>>;
    type IntoFuture = BuilderFuture<'a, Option<Task>>;

    fn into_future(self) -> Self::IntoFuture {
        // With a time limit, the program can find the queue empty, and stop.
        let is_service = self.request.wait.is_none();
        Box::pin(async move { claim(self.client, self.request, is_service).await })
    }
}

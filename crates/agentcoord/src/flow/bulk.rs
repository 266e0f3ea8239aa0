//! Cancels or retries many tasks.

use agentcoord_core::op::Actor;
use agentcoord_core::task::{CancelTask, CancelTasks, RedriveTask, Task, TaskStatus};
use agentcoord_core::workflow::{RedoStep, RestartTask};
use agentcoord_core::{Error, Result, boxed};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::selection::{Listing, TaskSelection};
use crate::backend::connection::Connection;
use crate::session::CoordinationClient;

/// How many lists of tasks to cancel are sent ahead. Workers help to cancel a list's tasks, so they could otherwise get
/// through one before the next had arrived, and start that one's tasks.
const LISTS_IN_FLIGHT: usize = 8;

impl CoordinationClient {
    /// Cancels the unfinished, failed and dead tasks in a selection, and returns their short IDs.
    ///
    /// This lists the tasks first, and from then on, none of them starts. Any that are added later aren't affected.
    ///
    /// ```
    /// use agentcoord::NewTask;
    /// use agentcoord::flow::TaskScope;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.create_task(NewTask::titled("Send the newsletter").group("acme")).await?;
    ///
    /// let cancelled = coord.cancel_tasks(TaskScope::group("acme"), Some("unsubscribed".into())).await?;
    /// assert_eq!(cancelled.len(), 1);
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` for a bad name, text or reason. After any other error, some of the tasks may have been cancelled, and
    /// it's safe to repeat the call.
    pub async fn cancel_tasks(
        &self,
        selection: impl Into<TaskSelection> + Send,
        reason: Option<String>,
    ) -> Result<Vec<String>> {
        self.cancel_selection(&selection.into(), reason).await
    }

    /// [Retries](Self::retry_task) the failed, dead and parked tasks in a selection, in the order in which they were
    /// created, and returns their short IDs. It skips those that a person has rejected, unless you select them by their
    /// [error](TaskSelection::error). It also skips any that `retry_task` refuses, and logs a warning for each.
    ///
    /// ```
    /// use agentcoord::flow::{TaskScope, TaskSelection};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.retry_tasks(TaskSelection::new(TaskScope::tag("llm")).error("bad gateway")).await?;
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` for a bad name or text. After any other error, some of the tasks may have been retried.
    pub async fn retry_tasks(&self, selection: impl Into<TaskSelection> + Send) -> Result<Vec<String>> {
        self.retry_selection(&selection.into()).await
    }

    #[boxed]
    async fn cancel_selection(&self, selection: &TaskSelection, reason: Option<String>) -> Result<Vec<String>> {
        let _call = self.begin_call();
        let listing = selection.list_cancellable(&self.store().await?).await?;

        let mut cancelled = Vec::new();
        self.connection()
            .cancel_tasks(self.actor(), selection, &listing, reason, &mut cancelled)
            .await?;
        Ok(cancelled)
    }

    #[boxed]
    async fn retry_selection(&self, selection: &TaskSelection) -> Result<Vec<String>> {
        let _call = self.begin_call();
        let connection = self.connection();

        let mut retried = Vec::new();
        for task in selection.list_retriable(&self.store().await?).await? {
            let retry = Retry::Continue(RedriveTask::new(task.key.clone()));
            match connection.retry_if_selected(self.actor(), selection, retry).await {
                Ok(true) => retried.push(task.key),
                Ok(false) => {}
                Err(error) if error.is_unsafe_retry() => tracing::warn!("skipped a task: {error}"),
                Err(error) => return Err(error),
            }
        }
        Ok(retried)
    }
}

/// A way to retry the task with this short ID.
#[derive(Debug)]
#[non_exhaustive]
pub enum Retry {
    /// From the call that failed.
    Continue(RedriveTask),
    /// From the start.
    Restart(String),
    /// From an earlier step.
    Redo(String, RedoStep),
}

#[doc(hidden)]
impl Connection {
    /// Cancels the tasks that a selection has listed, and adds their short IDs to `cancelled`, even if it then fails.
    #[boxed]
    pub async fn cancel_tasks(
        &self,
        actor: &Actor,
        selection: &TaskSelection,
        listing: &Listing,
        reason: Option<String>,
        cancelled: &mut Vec<String>,
    ) -> Result<()> {
        self.cancel_unfinished(actor, &listing.tasks, reason.as_deref()).await?;
        let missed = selection.list_missed(&self.store().await?, listing).await?;
        self.cancel_unfinished(actor, &missed, reason.as_deref()).await?;
        let tasks = Vec::from_iter(listing.tasks.iter().chain(&missed));

        // What's left has failed, perhaps only just now. Those tasks can't start, so there's no hurry.
        let keys = Vec::from_iter(tasks.iter().map(|task| task.key.clone()));
        let mut left = Vec::new();
        let records = self.store().await?.task_records(&keys).await?;
        for (listed, current) in tasks.iter().zip(records) {
            let Some(current) = current else { continue };
            if current.status == TaskStatus::Cancelled && !listed.status.is_final() {
                cancelled.push(listed.key.clone());
            } else {
                left.push(&listed.key);
            }
        }

        for key in left {
            let request = CancelTask::new(key.clone(), reason.clone());
            let current = selection.reread(&self.store().await?, key).await?;
            if current.is_some() && has_applied(self.run(actor, request).await)? {
                cancelled.push(key.clone());
            }
        }
        self.finish_cancelling().await;
        Ok(())
    }

    #[boxed]
    async fn cancel_unfinished(&self, actor: &Actor, tasks: &[Task], reason: Option<&str>) -> Result<()> {
        // The running tasks go first, since they're the only ones that can still do anything.
        let mut unfinished = Vec::from_iter(tasks.iter().filter(|task| !task.status.is_final()));
        unfinished.sort_by_cached_key(|task| task.session.is_none());

        let requests = Vec::from_iter(unfinished.chunks(CancelTasks::MAX_KEYS).map(|chunk| {
            let keys = chunk.iter().map(|task| task.key.clone()).collect();
            self.run(actor, CancelTasks::new(keys, reason.map(str::to_owned)))
        }));
        let mut replies = stream::iter(requests).buffered(LISTS_IN_FLIGHT);
        while replies.try_next().await?.is_some() {}
        self.process_overdue_work().await
    }

    /// Retries a task that a selection has listed, unless it no longer matches. Returns whether it did.
    #[boxed]
    pub async fn retry_if_selected(&self, actor: &Actor, selection: &TaskSelection, retry: Retry) -> Result<bool> {
        let (Retry::Continue(RedriveTask { key, .. }) | Retry::Restart(key) | Retry::Redo(key, _)) = &retry;
        if !selection.is_still_retriable(&self.store().await?, key).await? {
            return Ok(false);
        }
        has_applied(self.retry_task(actor, retry).await)
    }

    /// Retries a task, and cancels any subtasks that it no longer needs.
    #[boxed]
    pub async fn retry_task(&self, actor: &Actor, retry: Retry) -> Result<()> {
        match retry {
            Retry::Continue(request) => return self.run(actor, request).await.map(drop),
            Retry::Restart(key) => self.run(actor, RestartTask { key }).await?,
            Retry::Redo(_, request) => self.run(actor, request).await?,
        };
        self.finish_cancelling().await;
        Ok(())
    }
}

/// A refusal means that someone else has changed or pruned the task since it was listed.
fn has_applied<T>(outcome: Result<T>) -> Result<bool> {
    match outcome {
        Ok(_) => Ok(true),
        Err(Error::WrongState { .. } | Error::NotFound { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

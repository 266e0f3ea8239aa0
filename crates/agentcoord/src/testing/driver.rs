//! Decides when a workflow's test runs its worker, and skips the time in between. Python's tests share this.

use std::collections::HashMap;
use std::time::Duration;

use agentcoord_core::agent::Heartbeat;
use agentcoord_core::approval::{Approval, ApprovalStatus};
use agentcoord_core::task::{Task, TaskFilter, TaskStatus, WakeTask};
use agentcoord_core::time::NEVER;
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_util::duration::millis;

use crate::session::CoordinationClient;

/// Drives the only session of a temporary workspace.
#[derive(Debug)]
pub struct TestDriver {
    client: CoordinationClient,
    /// The tags that the worker claims by.
    tags: Vec<String>,
    /// How many more milliseconds may pass.
    allowance: u64,
    /// How many failed attempts each task had when it was last ready to run.
    failures: HashMap<String, u32>,
}

impl TestDriver {
    /// Creates a driver that lets no time pass.
    #[must_use]
    pub fn new(client: CoordinationClient) -> Self {
        Self::for_tags(client, Vec::new())
    }

    /// Like [`Self::new`], for a worker that claims by these tags.
    #[must_use]
    pub fn for_tags(client: CoordinationClient, tags: Vec<String>) -> Self {
        Self {
            client,
            tags,
            allowance: 0,
            failures: HashMap::new(),
        }
    }

    /// Lets this much time pass in the next calls of [`Self::has_work`], or else enough to reach the next deadline.
    pub async fn allow(&mut self, duration: Option<Duration>) -> Result<()> {
        self.allowance = match duration {
            Some(duration) => millis(duration).min(limits::DURATION),
            None => self
                .time_to_next_deadline()
                .await?
                .ok_or_else(|| refuse("no task is waiting with a time limit"))?,
        };
        Ok(())
    }

    /// Returns whether the worker has a task to run. Time passes from one deadline to the next, so that waits end in the
    /// order in which they really would.
    #[boxed]
    pub async fn has_work(&mut self) -> Result<bool> {
        loop {
            self.client.connection().process_overdue_work().await?;
            let scheduled = self.list(TaskStatus::Scheduled).await?;
            self.end_backoffs(&scheduled).await?;

            // A backoff may have ended by itself, and the task's next snooze mustn't be mistaken for it.
            let pending = self.list_served().await?;
            for task in &pending {
                self.failures
                    .insert(task.key.clone(), task.failed_attempts.unwrap_or(0));
            }

            if let Some(task) = pending.iter().min_by_key(|task| task.stranded) {
                if task.stranded {
                    return Err(refuse(&format!(
                        "give the test the capabilities that task {} requires: {}",
                        task.key,
                        task.requires.join(", ")
                    )));
                }
                return Ok(true);
            }
            // More time would only get finished tasks pruned.
            if self.allowance == 0 || scheduled.is_empty() {
                self.allowance = 0;
                return Ok(false);
            }

            let skipped = self
                .time_to_next_deadline()
                .await?
                .unwrap_or(NEVER)
                .clamp(1, self.allowance);
            self.allowance -= skipped;
            self.skip_time(Duration::from_millis(skipped)).await?;
        }
    }

    /// Moves the backend's clock ahead in a single jump, which has to be shorter than the session's TTL.
    pub async fn skip_time(&self, duration: Duration) -> Result<()> {
        self.client.connection().host().skip_time(millis(duration));

        // Otherwise, the next jump would expire the session.
        self.client.run(Heartbeat::default()).await.map(drop)
    }

    /// Lists the ready tasks that the worker asks for. Any others are left for the test to look at, unless they're
    /// subtasks.
    async fn list_served(&self) -> Result<Vec<Task>> {
        let mut served = Vec::new();
        for task in self.list(TaskStatus::Pending).await? {
            let is_served = if self.tags.is_empty() {
                task.facts().cleanup_of().is_none() && !task.needs_tag()
            } else {
                self.tags.iter().any(|tag| task.tags.contains(tag))
            };

            if is_served {
                served.push(task);
            } else if task.facts().origin().is_some() {
                let title = &task.title;
                return Err(refuse(&format!(
                    "give the test the definition of the subtask `{title}`"
                )));
            }
        }
        Ok(served)
    }

    async fn end_backoffs(&mut self, scheduled: &[Task]) -> Result<()> {
        for task in scheduled {
            if let Some(failures) = task.failed_attempts
                && self.failures.insert(task.key.clone(), failures) != Some(failures)
            {
                match self.client.run(WakeTask { key: task.key.clone() }).await {
                    // A short one may have ended by itself.
                    Ok(_) | Err(Error::WrongState { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    async fn time_to_next_deadline(&self) -> Result<Option<u64>> {
        let store = self.client.store().await?;
        let (_, clock) = store.now().await?;

        let mut deadlines = Vec::from_iter(self.list_requests().await?.iter().map(|request| request.deadline));
        for task in self.list(TaskStatus::Scheduled).await? {
            if task.facts().wait().is_some() {
                // A task whose waits have no time limit is only due in the distant future.
                deadlines.extend(task.retry_wall.and(task.retry_at));
            } else {
                deadlines.extend(
                    task.retry_at
                        .or(task.not_before.map(|at| clock.now + at.saturating_sub(clock.wall))),
                );
            }
        }
        Ok(deadlines
            .into_iter()
            .min()
            .filter(|at| *at < NEVER)
            .map(|at| at.saturating_sub(clock.now)))
    }

    pub(super) async fn list_requests(&self) -> Result<Vec<Approval>> {
        self.client
            .store()
            .await?
            .approvals()
            .list(Some(ApprovalStatus::Pending))
            .await
    }

    async fn list(&self, status: TaskStatus) -> Result<Vec<Task>> {
        let filter = TaskFilter {
            statuses: vec![status],
            limit: limits::TASKS_PER_LOOK,
            ..TaskFilter::default()
        };
        Ok(self.client.store().await?.tasks().list(&filter).await?.items)
    }
}

pub(super) fn refuse(reason: &str) -> Error {
    Error::Refused {
        policy: "workflow_test",
        reason: reason.to_owned(),
    }
}

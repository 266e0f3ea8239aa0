//! What a cleanup task knows about the ending before it, and how a cancelled run lets it and other tasks start.

use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::task::VacateTask;
use agentcoord_core::{Result, boxed, limits};
use tokio::time::Instant;

use super::outcome::kind_without_result;
use super::{Task, TaskOutcome};

impl Task {
    /// Returns how the task that this one [cleans up](super::NewTask::cleanup) after has ended, even if it has been
    /// retried since. Returns `None` if this isn't a cleanup task.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn ended_task(&self) -> Result<Option<TaskOutcome>> {
        match self.detail.task.facts().cleanup_of() {
            Some(id) => self.read_ending(id).await,
            None => Ok(None),
        }
    }

    #[boxed]
    async fn read_ending<'a>(&'a self, id: &'a str) -> Result<Option<TaskOutcome>> {
        let store = self.client.store().await?;
        let Some(ending) = self.detail.task.ending.clone() else {
            return Ok(None);
        };

        let record = store.task_records(&[id.to_owned()]).await?.pop().flatten();
        Ok(Some(TaskOutcome {
            id: ending.renewed_id.unwrap_or_else(|| id.to_owned()),
            title: record.map(|record| record.title),
            kind: kind_without_result(ending.status, ending.reason),
            is_cut: false,
            result: PhantomData,
        }))
    }

    /// Says that the handler's code is running, until the result is dropped. That can be after its slot has moved on.
    #[doc(hidden)]
    #[must_use]
    pub fn mark_running(&self) -> impl Send + use<> {
        self.running.subscribe()
    }

    /// Waits until the handler's code has stopped, and returns whether that was in time. It was told to at `since`.
    pub(crate) async fn wait_until_stopped(&self, since: Instant) -> bool {
        let deadline = since + Duration::from_millis(limits::STOP_TIMEOUT);
        tokio::time::timeout_at(deadline, self.running.closed()).await.is_ok()
    }

    /// Says that the run has stopped, in case its task was cancelled and others are waiting for that.
    pub(crate) async fn vacate(&self) -> Result<()> {
        let request = VacateTask {
            key: self.key(),
            token: self.token(),
        };
        self.update(request).await.map(drop)
    }
}

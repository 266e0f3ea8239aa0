//! What a cleanup task knows about the ending before it, and how a cancelled run lets its cleanup start.

use std::time::Duration;

use agentcoord_core::task::WakeTask;
use agentcoord_core::{Error, Result, boxed, limits};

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
        let Some(ending) = store.ending(&self.detail.task).await? else {
            return Ok(None);
        };

        let record = store.task_records(&[id.to_owned()]).await?.pop().flatten();
        Ok(Some(TaskOutcome {
            id: id.to_owned(),
            title: record.map(|record| record.title),
            kind: kind_without_result(ending.status, ending.reason),
            is_cut: false,
        }))
    }

    /// Says that the handler's code is running, until the result is dropped. That can be after its slot has moved on.
    #[doc(hidden)]
    #[must_use]
    pub fn mark_running(&self) -> impl Send + use<> {
        self.running.subscribe()
    }

    /// Starts the cleanup that was delayed when this run was cancelled, if there is one, as soon as the run has
    /// stopped. Returns early if that's still to come when `give_up` resolves.
    pub(crate) async fn start_cleanup_once_stopped(&self, give_up: impl Future<Output = ()>) -> Result<()> {
        let store = self.client.store().await?;
        let Some(key) = store.delayed_cleanup(&self.detail.task.id, self.token()).await? else {
            return Ok(());
        };

        tokio::select! {
            biased;
            () = self.running.closed() => {}
            // It starts by itself at this point.
            () = tokio::time::sleep(Duration::from_millis(limits::CLEANUP_DELAY)) => return Ok(()),
            () = give_up => return Ok(()),
        }

        match self.client.run(WakeTask { key }).await {
            // It has already started, or has been cancelled.
            Ok(_) | Err(Error::WrongState { .. } | Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

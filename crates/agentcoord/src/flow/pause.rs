//! Pausing and resuming tasks.

use agentcoord_core::op::Actor;
use agentcoord_core::task::{Pause, PauseTasks, ResumeTasks, SweepTasks, Swept, TaskScope};
use agentcoord_core::{Result, boxed};

use crate::backend::connection::Connection;
use crate::session::CoordinationClient;

impl CoordinationClient {
    /// Keeps tasks from starting, including any that are added later. Running tasks finish, and no attempt is used.
    /// Returns `false` if this pause was already in effect.
    ///
    /// ```
    /// use agentcoord::flow::TaskScope;
    /// use agentcoord::NewTask;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.create_task(NewTask::titled("Summarize").tag("llm")).await?;
    /// coord.pause_tasks(TaskScope::tag("llm"), Some("the provider is down".into())).await?;
    /// assert!(coord.claim_task("llm").await?.is_none());
    ///
    /// coord.resume_tasks(TaskScope::tag("llm")).await?;
    /// assert!(coord.claim_task("llm").await?.is_some());
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` for a bad name or reason.
    #[boxed]
    pub async fn pause_tasks(&self, scope: TaskScope, reason: Option<String>) -> Result<bool> {
        let _call = self.begin_call();
        self.connection().pause_tasks(self.actor(), &scope, reason).await
    }

    /// Ends the pause with exactly this scope, and returns its tasks to the queue in their old order. Other pauses stay
    /// in effect. Returns `false` if there was no such pause.
    ///
    /// # Errors
    /// `Invalid` for a bad name.
    #[boxed]
    pub async fn resume_tasks(&self, scope: TaskScope) -> Result<bool> {
        let _call = self.begin_call();
        self.connection().resume_tasks(self.actor(), &scope).await
    }

    /// Lists the pauses that are in effect.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn pauses(&self) -> Result<Vec<Pause>> {
        self.store().await?.pauses().await
    }
}

#[doc(hidden)]
impl Connection {
    /// Like [`CoordinationClient::pause_tasks`], but for any actor.
    #[boxed]
    pub async fn pause_tasks(&self, actor: &Actor, scope: &TaskScope, reason: Option<String>) -> Result<bool> {
        let paused = self.run(actor, PauseTasks::new(scope, reason)?).await?;

        // The pause is in effect, so an error from here on would mislead the caller.
        if let Err(error) = self.finish_sweep(scope, paused).await {
            tracing::warn!(%error, "paused {scope}, but some may still be listed as ready");
        }
        Ok(paused.has_changed)
    }

    /// Like [`CoordinationClient::resume_tasks`], but for any actor.
    #[boxed]
    pub async fn resume_tasks(&self, actor: &Actor, scope: &TaskScope) -> Result<bool> {
        let resumed = self.run(actor, ResumeTasks::new(scope)?).await?;

        // The pause is over, and later transactions normally move the remaining tasks.
        if let Err(error) = self.finish_sweep(scope, resumed).await {
            tracing::warn!(%error, "resumed {scope}, but some aren't queued yet; if they stay paused, resume again");
        }
        Ok(resumed.has_changed)
    }

    /// Moves the tasks that didn't fit in the transaction that paused or resumed them.
    #[boxed]
    async fn finish_sweep(&self, scope: &TaskScope, mut swept: Swept) -> Result<()> {
        while swept.has_more {
            swept = self.run(&Actor::System, SweepTasks::new(scope)?).await?;
        }
        Ok(())
    }
}

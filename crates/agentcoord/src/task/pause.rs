//! Pausing and resuming tasks.

use agentcoord_core::op::Actor;
use agentcoord_core::task::{Pause, PauseTasks, ResumeTasks, SweepTasks, Swept, TaskScope};
use agentcoord_core::{Result, boxed};

use crate::connection::Connection;
use crate::session::CoordinationClient;

impl CoordinationClient {
    /// Keeps tasks from starting, including any that are added later. Running tasks finish, and no attempt is used.
    /// Returns `false` if this pause was already in effect. It logs a warning if a worker may be too old to obey.
    ///
    /// ```
    /// use agentcoord::{NewTask, TaskScope};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::TempWorkspace::new()?.session("amber").await?;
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
        let paused = self.run(PauseTasks::new(&scope, reason)?).await?;
        self.connection().finish_sweep(&scope, paused).await?;
        self.connection().warn_about_outdated_workers().await?;
        Ok(paused.has_changed)
    }

    /// Ends the pause with exactly this scope, and returns its tasks to the queue in their old order. Other pauses stay
    /// in effect. Returns `false` if there was no such pause.
    ///
    /// # Errors
    /// `Invalid` for a bad name.
    #[boxed]
    pub async fn resume_tasks(&self, scope: TaskScope) -> Result<bool> {
        let resumed = self.run(ResumeTasks::new(&scope)?).await?;
        self.connection().finish_sweep(&scope, resumed).await?;
        Ok(resumed.has_changed)
    }

    /// Lists the pauses that are in effect.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn pauses(&self) -> Result<Vec<Pause>> {
        self.store().await?.pauses().await
    }
}

impl Connection {
    /// Warns if a live process runs a release that has no pauses. Those don't record whether they claim tasks.
    #[doc(hidden)]
    #[boxed]
    pub async fn warn_about_outdated_workers(&self) -> Result<()> {
        let sessions = self.store().await?.outdated_sessions().await?;
        if !sessions.is_empty() {
            let names = Vec::from_iter(sessions.iter().map(|session| session.name.as_str())).join(", ");
            tracing::warn!("processes of an earlier release may ignore the pause; upgrade or stop them: {names}");
        }
        Ok(())
    }

    /// Moves the tasks that didn't fit in the step that paused or resumed them.
    #[doc(hidden)]
    #[boxed]
    pub async fn finish_sweep(&self, scope: &TaskScope, mut swept: Swept) -> Result<()> {
        while swept.has_more {
            swept = self.run(&Actor::System, SweepTasks::new(scope)?).await?;
        }
        Ok(())
    }
}

//! Credits a task of `tasks work` with what its commands and hooks do, although all of the tasks share one session.

use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::agent::Heartbeat;
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::op::Actor;

use crate::invocation::Invocation;
use crate::variables::{SESSION, TASK_TOKEN};

/// How often a waiting command reports. Saying so only once would excuse its task forever if the command were killed.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

impl Invocation {
    /// Reports progress on the task that this command was started for, unless it has only been reading.
    pub async fn credit_task_with_writes(&self) {
        if self.existing_connection().is_some_and(Connection::is_writer) {
            self.report_task_progress().await;
        }
    }

    #[boxed]
    async fn report_task_progress(&self) {
        if let Some((worker, token)) = self.find_worker_claim()
            && let Some(connection) = self.existing_connection()
            && let Err(error) = connection.run(&worker, Heartbeat::for_one(token, None)).await
        {
            // The command's own result doesn't depend on this.
            tracing::debug!(%error, "could not report progress");
        }
    }

    /// Waits for a lock or an approval. In the meantime, the command's task isn't hung.
    pub async fn excusing_task<T>(&self, wait: impl Future<Output = T>) -> T {
        tokio::select! {
            outcome = wait => outcome,
            never = self.keep_reporting(), if self.find_worker_claim().is_some() => match never {},
        }
    }

    async fn keep_reporting(&self) -> ! {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            self.report_task_progress().await;
        }
    }

    fn find_worker_claim(&self) -> Option<(Actor, Token)> {
        let token = self.environment().variable(TASK_TOKEN)?.parse().ok()?;
        let session = self.environment().variable(SESSION)?.parse().ok()?;
        Some((Actor::Session(session), Token(token)))
    }
}

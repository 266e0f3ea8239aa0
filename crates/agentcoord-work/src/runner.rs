//! Connects a worker to the commands that it runs.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::Failure;
use agentcoord::worker::{Worker, WorkerSummary};
use tokio::sync::watch;

use crate::front_end::FrontEnd;
use crate::job::Job;
use crate::shutdown::Stage;

/// How long an exiting worker waits for its reader to take the last output of the commands that it has stopped.
const LAST_OUTPUT_WAIT: Duration = Duration::from_secs(2);

impl<F: FrontEnd> Job<F> {
    /// Runs the worker, and returns once all its commands are gone.
    pub async fn run(self: &Arc<Self>, worker: Worker) -> agentcoord::Result<WorkerSummary> {
        // Each attempt can be a coding agent's whole session.
        let worker = worker
            .pause_after_failures()
            .default_attempts(agentcoord::core::limits::MAX_ATTEMPTS)
            .until(self.shutdown.reach(Stage::Finish))
            .release_when(self.shutdown.reach(Stage::Release));

        // Nothing is sent on this channel. Each handler holds a receiver, so it closes once they've all finished.
        let handlers = watch::Sender::new(());
        let shared_job = Arc::clone(self);
        let shared_handlers = handlers.clone();
        let outcome = worker
            .run_raw(Arc::new(move |task, claim_over| {
                shared_job.front_end.announce(&task);

                // The worker drops its handlers if it loses its session, but a command still needs time to exit. So it
                // runs in a task of its own.
                let job = Arc::clone(&shared_job);
                let running = shared_handlers.subscribe();
                let handler = tokio::spawn(async move {
                    let _running = running;
                    job.run_task(&task, claim_over).await
                });
                Box::pin(async move { handler.await.map_err(Failure::retry)? })
            }))
            .await;

        self.shutdown.wait_for_commands().await;
        // A handler may be blocked on output that nobody reads, so don't wait for it forever.
        tokio::time::timeout(LAST_OUTPUT_WAIT, handlers.closed())
            .await
            .unwrap_or(());
        outcome
    }
}

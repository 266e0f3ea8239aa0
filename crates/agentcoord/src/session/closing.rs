//! Closes a session. The backend counts a crash against any task that's still claimed, so the workers go first.

use std::sync::atomic::Ordering;
use std::time::Duration;

use agentcoord_core::task::ReleaseTask;
use agentcoord_core::{Error, Result, boxed};
use futures_util::future::join_all;
use tokio::sync::watch;

use super::CoordinationClient;

/// How long releasing tasks can hold up a close. The backend may be down, or a worker's runtime may be blocked.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The tasks that a closing session releases at no cost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Release {
    WorkersTasks,
    AllTasks,
}

impl CoordinationClient {
    /// Closes the session for all clones and waits for confirmation. This releases its locks and returns its tasks to
    /// the queue. Its workers, and calls that are waiting or would have to wait, fail with `Stale`.
    ///
    /// A worker's tasks are released at no cost, unless it's a handler that calls this. For any other task that's still
    /// claimed, it counts as a crash.
    ///
    /// # Errors
    /// `Unavailable` or `OutcomeUnknown` if the backend is unreachable. In that case, the session will expire after its
    /// TTL.
    ///
    /// # Cancel safety
    /// Once the future has been polled, the session is closed even if you drop it, but that may count as a crash.
    pub async fn close(&self) -> Result<()> {
        self.release_and_close(Release::WorkersTasks).await
    }

    /// Like [`CoordinationClient::close`], but the tasks that the program has claimed itself are released at no cost too.
    #[doc(hidden)]
    pub async fn close_releasing_all(&self) -> Result<()> {
        self.release_and_close(Release::AllTasks).await
    }

    /// Returns a channel that turns true when a worker has to release its tasks. A close waits for it to be dropped.
    pub(crate) fn enlist_worker(&self) -> watch::Receiver<bool> {
        self.session.stop_workers.subscribe()
    }

    #[boxed]
    async fn release_and_close(&self, release: Release) -> Result<()> {
        self.session.is_closing.send_replace(true);
        if !self.session.has_successor.load(Ordering::Relaxed) {
            self.running_schedules().stop_all();
        }

        let preparation = async {
            // A task whose handler closes the session would otherwise stop one worker after another, forever.
            if self.calling_handler().is_some() || self.is_lost() {
                return;
            }

            let released = tokio::time::timeout(RELEASE_TIMEOUT, self.release_tasks(release)).await;
            if let Err(error) = released.unwrap_or_else(|_| Err(Error::unavailable("timed out"))) {
                tracing::warn!(%error, "could not release the session's tasks, so closing it may count as a crash");
            }
        };
        self.session.heartbeat.close_after(preparation).await
    }

    async fn release_tasks(&self, release: Release) -> Result<()> {
        self.session.stop_workers.send_replace(true);
        self.session.stop_workers.closed().await;
        if release == Release::WorkersTasks {
            return Ok(());
        }

        let tasks = self.store().await?.tasks().of_session(self.session_id()).await?;
        let requests = tasks.into_iter().filter_map(|task| {
            Some(ReleaseTask {
                token: task.token?,
                key: task.key,
            })
        });
        for outcome in join_all(requests.map(|request| self.run(request))).await {
            match outcome {
                // The claim may have ended since it was read.
                Ok(_) | Err(Error::Stale { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

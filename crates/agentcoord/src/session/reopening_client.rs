//! A series of sessions, for programs that outlive any one of them.

use std::sync::Arc;

use agentcoord_core::{Error, Result};
use futures_util::FutureExt;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use super::CoordinationClient;
use crate::backend::connection::RECHECK_INTERVAL;

/// A client for a long-running service, which [reopens](CoordinationClient::reopen) its session whenever that expires.
///
/// Keep a clone in your service's state, and call [`current`](Self::current) for each request. Its
/// [workers](Self::worker) and schedules carry on in the new session, but the old one's locks and claims are lost. A
/// session that was closed or evicted is never reopened.
///
/// ```
/// use agentcoord::session::ReopeningClient;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let session = agentcoord::testing::TempWorkspace::new()?.session("shop").await?;
/// let coord = ReopeningClient::new(session);
/// tokio::spawn(coord.worker([]).run(async |task| Ok(task.title().to_uppercase())));
///
/// let task = coord.current().create_task("hello").await?;
/// assert_eq!(coord.current().wait_task(&task).await?.result::<String>()?, "HELLO");
/// # Ok(coord.close().await?) }
/// ```
#[derive(Clone, Debug)]
pub struct ReopeningClient {
    /// The channel is closed once there won't be another session.
    current: watch::Receiver<CoordinationClient>,
    task: Arc<Mutex<JoinSet<()>>>,
}

impl ReopeningClient {
    /// Starts with `client`'s session, and keeps reopening it until it's closed or the last clone is dropped.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    #[must_use]
    pub fn new(client: CoordinationClient) -> Self {
        let (sender, current) = watch::channel(client);
        let mut task = JoinSet::new();
        task.spawn(keep_open(sender).boxed());

        Self {
            current,
            task: Arc::new(Mutex::new(task)),
        }
    }

    /// Returns the latest session. If it has expired and hasn't been replaced yet, its calls fail with `Stale`, so
    /// don't keep it for longer than a request.
    #[must_use]
    pub fn current(&self) -> CoordinationClient {
        self.current.borrow().clone()
    }

    /// Stops reopening, and [closes](CoordinationClient::close) the latest session.
    ///
    /// # Errors
    /// The same as [`CoordinationClient::close`].
    pub async fn close(self) -> Result<()> {
        self.stop_reopening().await.close().await
    }

    /// Waits for a session to be replaced, and returns the latest one.
    ///
    /// # Errors
    /// `Stale` if it has ended permanently.
    #[doc(hidden)]
    pub async fn wait_for_successor(&self, client: &CoordinationClient) -> Result<CoordinationClient> {
        let mut current = self.current.clone();
        match current
            .wait_for(|latest| latest.session_id() != client.session_id())
            .await
        {
            Ok(successor) => Ok(successor.clone()),
            Err(_) => Err(client.stale_session_error()),
        }
    }

    /// Returns whether the last session has ended permanently.
    #[doc(hidden)]
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.current.has_changed().is_err()
    }

    /// Waits until the last session has ended permanently.
    #[doc(hidden)]
    pub async fn ended(&self) {
        let mut current = self.current.clone();
        while current.changed().await.is_ok() {}
    }

    /// Waits until the program has closed the last session.
    #[doc(hidden)]
    pub async fn closed(&self) {
        self.ended().await;
        let mut signal = self.current().close_signal();
        signal.run_until_closed(std::future::pending::<()>()).await;
    }

    /// Opens no more sessions, and returns the last one for the caller to close.
    #[doc(hidden)]
    pub async fn stop_reopening(&self) -> CoordinationClient {
        self.task.lock().await.shutdown().await;
        self.current()
    }
}

async fn keep_open(current: watch::Sender<CoordinationClient>) {
    loop {
        let client = current.borrow().clone();
        client.lost().await;

        match client.reopen().await {
            Ok(successor) => {
                tracing::warn!(
                    "{} has lost its session, along with any locks and tasks; continuing in a new one as {}",
                    client.name(),
                    successor.name()
                );
                current.send_replace(successor);
            }
            Err(Error::Stale { .. }) => {
                client.running_schedules().stop_all();
                return;
            }
            Err(error) => {
                tracing::warn!(%error, "could not open a new session; still trying");
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
}

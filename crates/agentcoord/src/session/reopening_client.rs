//! A series of sessions, for Python's client and `tasks work`, which outlive any one of them.

use std::sync::Arc;

use agentcoord_core::{Error, Result};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use super::CoordinationClient;
use crate::backend::connection::RECHECK_INTERVAL;

/// [Reopens](CoordinationClient::reopen) a session in the background whenever it expires, until the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub struct ReopeningClient {
    /// The channel is closed once there won't be another session.
    current: watch::Receiver<CoordinationClient>,
    task: Arc<Mutex<JoinSet<()>>>,
}

impl ReopeningClient {
    /// Starts with `client`'s session. This must be called on a runtime.
    #[must_use]
    pub fn new(client: CoordinationClient) -> Self {
        let (sender, current) = watch::channel(client);
        let mut task = JoinSet::new();
        task.spawn(keep_open(sender));

        Self {
            current,
            task: Arc::new(Mutex::new(task)),
        }
    }

    /// Returns the latest session, which may have ended.
    #[must_use]
    pub fn current(&self) -> CoordinationClient {
        self.current.borrow().clone()
    }

    /// Waits for a session to be replaced, and returns the latest one.
    ///
    /// # Errors
    /// `Stale` if it has ended permanently.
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
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.current.has_changed().is_err()
    }

    /// Waits until the last session has ended permanently.
    pub async fn ended(&self) {
        let mut current = self.current.clone();
        while current.changed().await.is_ok() {}
    }

    /// Waits until the program has closed the last session.
    pub async fn closed(&self) {
        self.ended().await;
        let mut signal = self.current().close_signal();
        signal.run_until_closed(std::future::pending::<()>()).await;
    }

    /// Opens no more sessions, and returns the last one for the caller to close.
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
                successor
                    .session
                    .schedules
                    .get_or_init(|| Arc::clone(client.running_schedules()));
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

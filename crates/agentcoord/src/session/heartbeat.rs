//! A session's background task, which sends heartbeats and cancellations. It runs on a thread that has its own runtime
//! and its own link to the backend, and that serves all the sessions of a workspace.
//!
//! Nothing here runs on the agent's executor, so an agent keeps its locks even if it blocks that executor for minutes.
//! A heartbeat only shows that the process is alive. Progress is reported by the agent's own calls.

use std::time::Duration;

use agentcoord_core::agent::{Deregister, Heartbeat};
use agentcoord_core::engine::end_of;
use agentcoord_core::ids::Id;
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::sessions::SessionLock;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::standing::Standing;
use crate::connection::Connection;
use crate::leader;

/// A request to close the session, in the form of a channel for the result.
type Close = oneshot::Sender<Result<()>>;

/// The client's handle to the task. Dropping it closes the channel, which closes the session in the background.
#[derive(Debug)]
pub(crate) struct Heartbeats {
    orders: mpsc::UnboundedSender<Close>,
}

impl Heartbeats {
    /// Starts a session's task, which publishes the session's state on `standing`. `session_lock` is the lock file
    /// that shows other processes that this one is alive. It's released when the task ends.
    pub(crate) fn start(
        connection: &Connection,
        session: &Id,
        standing: watch::Sender<Standing>,
        session_lock: Option<SessionLock>,
    ) -> Result<Self> {
        let (orders, inbox) = mpsc::unbounded_channel();
        let actor = Actor::Session(session.clone());
        let topic = end_of(session.as_str(), connection.client());
        let candidacy = leader::join(connection);
        connection.in_background(|link| {
            Box::pin(async move {
                Keeper { link, actor, standing }.run(&topic, inbox).await;
                drop((session_lock, candidacy));
            })
        })?;
        Ok(Self { orders })
    }

    pub(crate) async fn close(&self) -> Result<()> {
        let (done, answer) = oneshot::channel();
        match self.orders.send(done) {
            Ok(()) => answer.await.unwrap_or(Ok(())),
            Err(_) => Ok(()), // The task has ended, so the session is already over.
        }
    }
}

/// The background side of a session.
struct Keeper {
    link: Connection,
    actor: Actor,
    standing: watch::Sender<Standing>,
}

impl Keeper {
    /// Keeps the session alive until it's closed or expires. If something else ends it, that's announced on `topic`.
    #[boxed]
    async fn run(&self, topic: &str, mut orders: mpsc::UnboundedReceiver<Close>) {
        let link = &self.link;
        let ttl = link.config().session_ttl;
        let mut believed_until = Instant::now() + ttl;
        // Send the first heartbeat early, since it subscribes to wake-ups. Short commands will exit before it's due.
        let mut next_heartbeat = Instant::now() + ttl / 30;
        let notifications = link.notifications().subscribe(topic);
        let mut switches = link.engine().switches();
        loop {
            tokio::select! {
                order = orders.recv() => return self.close(order, &mut orders).await,
                () = link.cancellations().ready() => {
                    if let Err(error) = link.settle().await {
                        tracing::debug!(%error, "dropped requests will be withdrawn later");
                        // The next heartbeat will detect when the backend is back.
                        next_heartbeat = next_heartbeat.min(retry_at(ttl));
                    }
                }
                // Something else may have ended the session. Send a heartbeat to find out.
                () = notifications.changed() => next_heartbeat = Instant::now(),
                // The backend has changed. Send a heartbeat to confirm the session there and resubscribe to wake-ups.
                _ = switches.changed() => next_heartbeat = Instant::now(),
                () = tokio::time::sleep_until(next_heartbeat) => {
                    let sent = Instant::now();
                    match self.send_heartbeat(believed_until).await {
                        Ok(()) => {
                            // Count from when the heartbeat was sent. The backend starts counting later, so we never
                            // consider the session live after it has expired.
                            believed_until = sent + ttl;
                            self.set_standing(Standing::Live);
                            next_heartbeat = sent + ttl / 3;
                            // The backend is responding, so retry any withdrawals that failed earlier.
                            link.cancellations().try_again();
                        }
                        Err(Error::Stale { .. }) => {
                            self.set_standing(Standing::Ended);
                            return;
                        }
                        Err(error) => {
                            tracing::debug!(%error, "heartbeat failed");
                            next_heartbeat = retry_at(ttl);
                        }
                    }
                }
            }
        }
    }

    /// Sends a heartbeat. If there's no reply by `believed_until`, the session is marked as in doubt.
    async fn send_heartbeat(&self, believed_until: Instant) -> Result<()> {
        let answer = async {
            // Subscribe first. The heartbeat tells us if the session has already ended, and a wake-up if it ends later.
            if let Err(error) = self.link.subscribe_to_tickets().await {
                tracing::debug!(%error, "could not subscribe to session notifications; relying on heartbeats");
            }
            self.link
                .keep_up(&self.actor, Heartbeat { progress: false })
                .await
                .map(drop)
        };
        tokio::pin!(answer);
        tokio::select! {
            biased;
            answer = &mut answer => return answer,
            () = tokio::time::sleep_until(believed_until) => self.set_standing(Standing::InDoubt),
        }
        answer.await
    }

    /// Publishes the session's standing, even if it hasn't changed. A task that blocks one thread of a Tokio runtime can
    /// stop all its timers until something outside wakes it, and a worker needs them to give up on such a handler.
    fn set_standing(&self, now: Standing) {
        self.standing.send_replace(now);
        if now == Standing::Ended {
            // The backend drops the session's queued requests without a wake-up.
            self.link.notifications().wake_client(self.link.client());
        }
    }

    /// Closes the session. If that fails, the next call to
    /// [`CoordinationClient::close`](super::CoordinationClient::close) tries again. Heartbeats have stopped, so the
    /// session will expire either way.
    async fn close(&self, mut order: Option<Close>, orders: &mut mpsc::UnboundedReceiver<Close>) {
        loop {
            let outcome = self.end().await;
            self.set_standing(Standing::Ended);
            let has_ended = outcome.is_ok();
            let Some(done) = order else { return };
            // The caller may have given up.
            drop(done.send(outcome));
            if has_ended {
                return;
            }
            order = orders.recv().await;
        }
    }

    async fn end(&self) -> Result<()> {
        // Do this first, because task results can't be recorded once the session is closed.
        let settled = self.link.settle().await;
        match self.link.keep_up(&self.actor, Deregister { reason: None }).await {
            Ok(_) | Err(Error::Stale { .. }) => settled,
            Err(error) => Err(error),
        }
    }
}

fn retry_at(ttl: Duration) -> Instant {
    Instant::now() + (ttl / 10).min(Duration::from_millis(500))
}

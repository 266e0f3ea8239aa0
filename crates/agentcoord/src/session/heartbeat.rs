//! The thread behind a session: sends heartbeats and cancellations, with its own runtime and its own link to the
//! engine.
//!
//! An agent that blocks its executor for minutes keeps its locks, because nothing here runs on its executor. A
//! heartbeat says only that the process is alive; progress is reported by the agent's own calls.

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
use crate::failover::failback::timing::{probe_interval, withdraw_outage_report};
use crate::leader;

/// An order to end the session: where its answer goes.
type Close = oneshot::Sender<Result<()>>;

/// The client's handle to the thread. Dropping it closes the channel, which ends the session without an answer.
#[derive(Debug)]
pub(crate) struct HeartbeatThread {
    orders: mpsc::UnboundedSender<Close>,
}

impl HeartbeatThread {
    /// Starts the thread for a session, which tells the session's standing. `session_lock` is the lock file that shows
    /// other processes that this one is alive; it is released when the thread ends.
    pub(crate) fn start(
        connection: &Connection,
        session: &Id,
        standing: watch::Sender<Standing>,
        session_lock: Option<SessionLock>,
    ) -> Result<Self> {
        let (orders, inbox) = mpsc::unbounded_channel();
        let keeper = Keeper {
            link: connection.sibling(),
            actor: Actor::Session(session.clone()),
            standing,
        };
        let topic = end_of(session.as_str(), connection.client());
        let candidacy = leader::join(connection);
        std::thread::Builder::new()
            .name("agentcoord".into())
            .spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                match runtime {
                    Ok(runtime) => runtime.block_on(keeper.run(&topic, inbox)),
                    // Without heartbeats, the engine will end the session.
                    Err(_) => keeper.set_standing(Standing::Ended),
                }
                drop((session_lock, candidacy));
            })
            .map_err(|e| Error::backend("the heartbeat thread cannot be started", e))?;
        Ok(Self { orders })
    }

    pub(crate) async fn close(&self) -> Result<()> {
        let (done, answer) = oneshot::channel();
        match self.orders.send(done) {
            Ok(()) => answer.await.unwrap_or(Ok(())),
            Err(_) => Ok(()), // The thread has ended, and so has the session.
        }
    }
}

/// The thread's side of a session.
struct Keeper {
    link: Connection,
    actor: Actor,
    standing: watch::Sender<Standing>,
}

impl Keeper {
    /// Keeps the session alive until it ends. Its end from outside is announced on `topic`.
    #[boxed]
    async fn run(&self, topic: &str, mut orders: mpsc::UnboundedReceiver<Close>) {
        let link = &self.link;
        let ttl = link.config().session_ttl;
        let mut believed_until = Instant::now() + ttl;
        // The first heartbeat is early, because it subscribes to wake-ups. Sessions of short commands end before it.
        let mut next_heartbeat = Instant::now() + ttl / 30;
        let notifications = link.notifications().subscribe(topic);
        let mut switches = link.engine().switches();
        let probe_interval = probe_interval(link.config().return_after);
        let mut next_probe = Instant::now() + probe_interval;
        loop {
            tokio::select! {
                order = orders.recv() => return self.close(order, &mut orders).await,
                () = link.cancellations().ready() => {
                    if let Err(error) = link.settle().await {
                        tracing::debug!(%error, "dropped requests will be withdrawn later");
                        // The next heartbeat finds out when the engine is back.
                        next_heartbeat = next_heartbeat.min(retry_at(ttl));
                    }
                }
                // The session may have been ended from outside: the next heartbeat tells.
                () = notifications.changed() => next_heartbeat = Instant::now(),
                // Another engine serves: a heartbeat confirms the session there, and subscribes to wake-ups.
                _ = switches.changed() => next_heartbeat = Instant::now(),
                () = tokio::time::sleep_until(next_probe) => {
                    help_failover(link).await;
                    next_probe = Instant::now() + probe_interval;
                }
                () = tokio::time::sleep_until(next_heartbeat) => {
                    let sent = Instant::now();
                    match self.send_heartbeat(believed_until).await {
                        Ok(()) => {
                            // Counted from the sending. The engine counts from later, so this process never believes in
                            // its session for too long.
                            believed_until = sent + ttl;
                            self.set_standing(Standing::Live);
                            next_heartbeat = sent + ttl / 3;
                            // The engine answers, so earlier withdrawals that failed can succeed.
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

    /// Sends a heartbeat. Without an answer, the session is in doubt from `believed_until` on.
    async fn send_heartbeat(&self, believed_until: Instant) -> Result<()> {
        let answer = async {
            // Subscribes first: the heartbeat detects an earlier end of the session, a wake-up a later one.
            if let Err(error) = self.link.subscribe_to_tickets().await {
                tracing::debug!(%error, "no notification of the session's end; the next heartbeat detects it");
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

    /// Publishes the standing of the session if it has changed.
    fn set_standing(&self, now: Standing) {
        self.standing
            .send_if_modified(|known| std::mem::replace(known, now) != now);
    }

    /// Ends the session. When that fails, another [`CoordinationClient::close`](super::CoordinationClient::close) tries
    /// again; without heartbeats, the session also ends by its time to live.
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
        // First, because the results of tasks cannot be recorded once the session has ended.
        let settled = self.link.settle().await;
        match self.link.keep_up(&self.actor, Deregister { reason: None }).await {
            Ok(_) | Err(Error::Stale { .. }) => settled,
            Err(error) => Err(error),
        }
    }
}

/// Does what each process does for failover; the rest is the leader's.
async fn help_failover(link: &Connection) {
    if let Err(error) = withdraw_outage_report(link.host()).await {
        tracing::debug!(%error, "the outage report of this process could not be withdrawn; this may delay the switch \
         back to Redis");
    }
    link.settle_in_doubt().await;
}

fn retry_at(ttl: Duration) -> Instant {
    Instant::now() + (ttl / 10).min(Duration::from_millis(500))
}

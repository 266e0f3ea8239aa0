//! A session's background task, which sends heartbeats and cancellations. It runs on a thread that has its own runtime
//! and its own link to the backend, and that serves all the sessions of a workspace.
//!
//! Nothing here runs on the agent's executor, so an agent keeps its locks even if it blocks that executor for minutes.
//! A heartbeat only shows that the process is alive. Progress is reported by the agent's own calls.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use agentcoord_core::agent::{Deregister, Heartbeat};
use agentcoord_core::engine::session_end_topic;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::sessions::SessionLock;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::handlers::Handlers;
use super::lost_releases::LostReleases;
use super::standing::Standing;
use crate::backend::connection::Connection;
use crate::session::leader;

/// A request to close the session, in the form of a channel for the result.
type CloseRequest = oneshot::Sender<Result<()>>;

/// The client's handle to the task. Dropping it closes the channel, which closes the session in the background.
pub(crate) struct Heartbeats {
    close_requests: mpsc::UnboundedSender<CloseRequest>,
    /// The handlers that the heartbeats report on.
    pub(super) handlers: Arc<Handlers>,
    /// Why the program is going down, if it hasn't chosen to.
    pub(super) crash: Arc<OnceLock<String>>,
}

impl Heartbeats {
    /// Starts a session's task, which publishes the session's state on `standing`. `session_lock` is the lock file
    /// that shows other processes that this one is alive. It's released when the task ends.
    pub(crate) fn start(
        connection: &Connection,
        session: &Id,
        epoch: Epoch,
        standing: watch::Sender<Standing>,
        session_lock: Option<SessionLock>,
    ) -> Result<Self> {
        let (close_requests, inbox) = mpsc::unbounded_channel();
        let actor = Actor::Session(session.clone());
        let topic = session_end_topic(session.as_str(), connection.client());
        let lost_releases = LostReleases::new(session.clone(), epoch);
        let handlers = Arc::<Handlers>::default();
        let reported = Arc::clone(&handlers);
        let crash = Arc::<OnceLock<String>>::default();

        connection.spawn_background(|background| {
            // The background thread exists by now, so the leader can share it.
            let candidacy = leader::join(connection);
            let task = HeartbeatTask {
                connection: background,
                actor,
                standing,
                handlers: reported,
                crash: Arc::clone(&crash),
            };
            Box::pin(async move {
                task.run(&topic, lost_releases, inbox).await;
                drop((session_lock, candidacy));
            })
        })?;
        Ok(Self {
            close_requests,
            handlers,
            crash,
        })
    }

    /// Closes the session once `preparation` has finished, or this future is dropped.
    pub(crate) async fn close_after(&self, preparation: impl Future<Output = ()>) -> Result<()> {
        let (reply, outcome) = oneshot::channel();
        let request = SendOnDrop(&self.close_requests, Some(reply));
        preparation.await;
        drop(request);

        // If the task has ended, the session is already over.
        outcome.await.unwrap_or(Ok(()))
    }
}

impl Drop for Heartbeats {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.crash.get_or_init(|| "it panicked".to_owned());
        }
    }
}

struct SendOnDrop<'a>(&'a mpsc::UnboundedSender<CloseRequest>, Option<CloseRequest>);

impl Drop for SendOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(request) = self.1.take() {
            // If this fails, the request's own channel is closed, which tells the caller.
            drop(self.0.send(request));
        }
    }
}

/// The background side of a session.
struct HeartbeatTask {
    connection: Connection,
    actor: Actor,
    crash: Arc<OnceLock<String>>,
    handlers: Arc<Handlers>,
    standing: watch::Sender<Standing>,
}

/// When the next heartbeat is due, and how long the last one keeps the session alive.
struct Schedule {
    next_heartbeat: Instant,
    valid_until: Instant,
}

impl HeartbeatTask {
    /// Keeps the session alive until it's closed or expires. If something else ends it, that's announced on `topic`.
    #[boxed]
    async fn run(
        &self,
        topic: &str,
        mut lost_releases: LostReleases,
        mut close_requests: mpsc::UnboundedReceiver<CloseRequest>,
    ) {
        let connection = &self.connection;
        let ttl = connection.config().session_ttl;
        let mut schedule = Schedule {
            valid_until: Instant::now() + ttl,
            // Send the first heartbeat early, since it subscribes to wake-ups. Short commands exit before it's due.
            next_heartbeat: Instant::now() + ttl / 30,
        };
        let mut notifications = connection.notifications().subscribe(topic);
        let mut switches = connection.engine().watch_switches();

        while *self.standing.borrow() != Standing::Ended {
            tokio::select! {
                request = close_requests.recv() => return self.close(request, &mut close_requests).await,
                () = connection.cancellations().wait_for_work() => {
                    if let Err(error) = connection.settle().await {
                        tracing::debug!(%error, "dropped requests will be withdrawn later");
                        // The next heartbeat will detect when the backend is back.
                        schedule.next_heartbeat = schedule.next_heartbeat.min(next_retry_time(ttl));
                    }
                }
                // Something else may have ended the session. Send a heartbeat to find out.
                () = notifications.changed() => schedule.next_heartbeat = Instant::now(),
                // The backend has changed. Send a heartbeat to confirm the session there and resubscribe to wake-ups.
                _ = switches.changed() => schedule.next_heartbeat = Instant::now(),
                () = self.handlers.wait_for_news() => self.renew_session(&mut schedule, &mut lost_releases).await,
                () = tokio::time::sleep_until(schedule.next_heartbeat) => {
                    self.renew_session(&mut schedule, &mut lost_releases).await;
                }
            }
        }
    }

    /// Sends a heartbeat, publishes what it says about the session, and schedules the next one.
    async fn renew_session(&self, schedule: &mut Schedule, lost_releases: &mut LostReleases) {
        let connection = &self.connection;
        let ttl = connection.config().session_ttl;
        let sent = Instant::now();

        match self.send_heartbeat(schedule.valid_until).await {
            Ok(()) => {
                // Count from when the heartbeat was sent. The backend starts counting later, so we never consider the
                // session live after it has expired.
                schedule.valid_until = sent + ttl;
                self.set_standing(Standing::Live);
                schedule.next_heartbeat = sent + ttl / 3;

                // The backend is responding, so retry any withdrawals that failed earlier.
                connection.cancellations().retry_queued();
                if let Err(error) = lost_releases.repeat(connection).await {
                    tracing::debug!(%error, "the next heartbeat will look for lost releases");
                }
            }
            Err(Error::Stale { .. }) => self.set_standing(Standing::Ended),
            Err(error) => {
                tracing::debug!(%error, "heartbeat failed");
                schedule.next_heartbeat = next_retry_time(ttl);
            }
        }
    }

    /// Sends a heartbeat. If there's no reply by `valid_until`, the session is marked as in doubt.
    async fn send_heartbeat(&self, valid_until: Instant) -> Result<()> {
        let heartbeat = async {
            // Subscribe first. The heartbeat tells us if the session has already ended, and a wake-up if it ends later.
            if let Err(error) = self.connection.subscribe_to_tickets().await {
                tracing::debug!(%error, "could not subscribe to session notifications; relying on heartbeats");
            }
            self.connection
                .run_upkeep(&self.actor, self.handlers.take_heartbeat())
                .await?;
            Ok(())
        };
        tokio::pin!(heartbeat);

        tokio::select! {
            biased;
            outcome = &mut heartbeat => return outcome,
            () = tokio::time::sleep_until(valid_until) => self.set_standing(Standing::InDoubt),
        }
        heartbeat.await
    }

    /// Publishes the session's standing, even if it hasn't changed. A task that blocks one thread of a Tokio runtime can
    /// stop all its timers until something outside wakes it, and a worker needs them to give up on such a handler.
    fn set_standing(&self, standing: Standing) {
        self.standing.send_modify(|current| {
            // Another request may have found the session ended while a heartbeat was in flight.
            if *current != Standing::Ended {
                *current = standing;
            }
        });
        if standing == Standing::Ended {
            // The backend drops the session's queued requests without a wake-up.
            self.connection.notifications().wake_client(self.connection.client());
        }
    }

    /// Closes the session. If that fails, the next call to
    /// [`CoordinationClient::close`](super::CoordinationClient::close) tries again. Heartbeats have stopped, so the
    /// session will expire either way.
    async fn close(
        &self,
        mut request: Option<CloseRequest>,
        close_requests: &mut mpsc::UnboundedReceiver<CloseRequest>,
    ) {
        loop {
            let outcome = self.deregister().await;
            let has_ended = outcome.is_ok();
            self.set_standing(Standing::Ended);

            // Without a request, the client has been dropped, so nobody is left to try again.
            let Some(reply) = request else { return };
            // The caller may have given up.
            drop(reply.send(outcome));

            if has_ended {
                return;
            }
            request = close_requests.recv().await;
        }
    }

    async fn deregister(&self) -> Result<()> {
        // Do this first, because task results can't be recorded once the session is closed.
        let settled = self.connection.settle().await;

        let body = Deregister {
            reason: self.crash.get().cloned(),
        };
        let mut last_heartbeat = Heartbeat::default();
        last_heartbeat.runs = self.handlers.run_log.lock().list();
        let close = async {
            // A short-lived worker may not have reported any of its runs yet.
            if !last_heartbeat.runs.is_empty() {
                self.connection.run_upkeep(&self.actor, last_heartbeat).await?;
            }
            self.connection.run_upkeep(&self.actor, body).await
        };
        match close.await {
            Ok(_) | Err(Error::Stale { .. }) => settled,
            Err(error) => Err(error),
        }
    }
}

fn next_retry_time(ttl: Duration) -> Instant {
    Instant::now() + (ttl / 10).min(Duration::from_millis(500))
}

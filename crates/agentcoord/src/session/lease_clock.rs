//! Keeps a handler's wait from using up its lease.
//!
//! The backend can't stop a deadline, so a background task keeps adding the time that has passed. If the process dies
//! or freezes, so does that task, and the lease runs out as usual.

use std::sync::{Arc, Weak};
use std::time::Duration;

use agentcoord_core::ids::Token;
use agentcoord_core::op::Actor;
use agentcoord_core::task::ProlongTask;
use agentcoord_core::time::millis;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

use super::standing::Standing;
use crate::backend::connection::Connection;

/// A wait that's shorter than this is like any other round trip, and isn't worth a request.
const SHORTEST_WAIT: Duration = Duration::from_millis(100);

/// Stops a lease's clock until it's dropped. Concurrent waits share one, so that their time only counts once.
pub(crate) type StoppedLease = Arc<Stop>;

/// One period in which a clock stands still.
#[derive(Debug)]
pub(crate) struct Stop {
    since: Instant,
    total: Arc<Mutex<Duration>>,
    /// Dropping this ends the background task.
    _resume: oneshot::Sender<()>,
}

impl Drop for Stop {
    fn drop(&mut self) {
        *self.total.lock() += self.since.elapsed();
    }
}

/// The clock of one claim's lease.
pub(super) struct LeaseClock {
    task: String,
    token: Token,
    stopped: Weak<Stop>,
    /// The length of all the stops that are over.
    total: Arc<Mutex<Duration>>,
}

impl LeaseClock {
    pub(super) fn new(task: String, token: Token) -> Self {
        Self {
            task,
            token,
            stopped: Weak::new(),
            total: Arc::default(),
        }
    }

    pub(super) fn time_stopped(&self) -> Duration {
        let current = self.stopped.upgrade();
        let total = *self.total.lock();
        total + current.as_ref().map_or(Duration::ZERO, |stop| stop.since.elapsed())
    }

    pub(super) fn stop(
        &mut self,
        connection: &Connection,
        actor: &Actor,
        mut standing: watch::Receiver<Standing>,
    ) -> StoppedLease {
        if let Some(stopped) = self.stopped.upgrade() {
            return stopped;
        }

        let (resume, resumed) = oneshot::channel();
        let actor = actor.clone();
        let request = ProlongTask::new(&self.task, self.token, 0);
        // This can't fail while the session's heartbeats keep the thread running.
        drop(connection.spawn_background(|connection| {
            Box::pin(async move {
                tokio::select! {
                    () = keep_prolonging(connection.waiting_until(None), actor, request, resumed) => {}
                    _ = standing.wait_for(|standing| *standing == Standing::Ended) => {}
                }
            })
        }));

        let stopped = Arc::new(Stop {
            since: Instant::now(),
            total: Arc::clone(&self.total),
            _resume: resume,
        });
        self.stopped = Arc::downgrade(&stopped);
        stopped
    }
}

async fn keep_prolonging(
    connection: Connection,
    actor: Actor,
    mut request: ProlongTask,
    mut resumed: oneshot::Receiver<()>,
) {
    let mut counted_until = Instant::now();
    if timeout(SHORTEST_WAIT, &mut resumed).await.is_ok() {
        return;
    }

    let mut is_stopped = true;
    loop {
        request.by = millis(counted_until.elapsed());
        counted_until += Duration::from_millis(request.by);

        // An error means that the claim is over, and whoever watches the claim reports that.
        let reply = connection.run(&actor, request.clone()).await;
        let left = reply.map_or(0, |reply| reply.left);
        if left == 0 || !is_stopped {
            return;
        }

        let pause = (Duration::from_millis(left) / 3).max(SHORTEST_WAIT);
        is_stopped = timeout(pause, &mut resumed).await.is_err();
    }
}

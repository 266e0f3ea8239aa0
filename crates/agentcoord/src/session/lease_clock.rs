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

/// Less time than this isn't worth a request, so it's kept until there's more.
const SHORTEST_WAIT: Duration = Duration::from_millis(100);

/// Stops a lease's clock until it's dropped. Concurrent waits share one, so that their time only counts once.
pub(crate) type StoppedLease = Arc<Stop>;

/// One period in which a clock stands still.
#[derive(Debug)]
pub(crate) struct Stop {
    ledger: Arc<Mutex<Ledger>>,
    /// Dropping this ends the background task.
    _resume: oneshot::Sender<()>,
}

impl Drop for Stop {
    fn drop(&mut self) {
        self.ledger.lock().end_stop();
    }
}

/// For how long a clock has stood still, and how much of that the lease has got back.
#[derive(Debug, Default)]
struct Ledger {
    past_stops: Duration,
    stopped_since: Option<Instant>,
    /// Briefly more than one, if a stop begins while another thread is dropping the last.
    stops: usize,
    returned: Duration,
}

impl Ledger {
    fn begin_stop(&mut self) {
        self.stops += 1;
        self.stopped_since.get_or_insert_with(Instant::now);
    }

    fn end_stop(&mut self) {
        self.stops -= 1;
        if self.stops == 0 {
            self.past_stops = self.time_stopped();
            self.stopped_since = None;
        }
    }

    fn time_stopped(&self) -> Duration {
        self.past_stops + self.stopped_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns the milliseconds to add to the lease, if there are enough, and counts them as added.
    fn take_owed(&mut self) -> Option<u64> {
        let owed = self.time_stopped().saturating_sub(self.returned);
        if owed < SHORTEST_WAIT {
            return None;
        }
        self.returned += Duration::from_millis(millis(owed));
        Some(millis(owed))
    }
}

/// The clock of one claim's lease.
pub(super) struct LeaseClock {
    task: String,
    token: Token,
    stopped: Weak<Stop>,
    ledger: Arc<Mutex<Ledger>>,
}

impl LeaseClock {
    pub(super) fn new(task: String, token: Token) -> Self {
        Self {
            task,
            token,
            stopped: Weak::new(),
            ledger: Arc::default(),
        }
    }

    pub(super) fn time_stopped(&self) -> Duration {
        self.ledger.lock().time_stopped()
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

        self.ledger.lock().begin_stop();
        let ledger = Arc::clone(&self.ledger);
        let (resume, resumed) = oneshot::channel();
        let actor = actor.clone();
        let request = ProlongTask::new(&self.task, self.token, 0);
        // This can't fail while the session's heartbeats keep the thread running.
        drop(connection.spawn_background(|connection| {
            let connection = connection.waiting_until(None);
            Box::pin(async move {
                tokio::select! {
                    () = keep_prolonging(connection, actor, request, ledger, resumed) => {}
                    _ = standing.wait_for(|standing| *standing == Standing::Ended) => {}
                }
            })
        }));

        let stopped = Arc::new(Stop {
            ledger: Arc::clone(&self.ledger),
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
    ledger: Arc<Mutex<Ledger>>,
    mut resumed: oneshot::Receiver<()>,
) {
    let mut pause = SHORTEST_WAIT;
    loop {
        let has_resumed = timeout(pause, &mut resumed).await.is_ok();

        let owed = ledger.lock().take_owed();
        if let Some(owed) = owed {
            request.by = owed;
            // An error means that the claim is over, and whoever watches the claim reports that.
            let reply = connection.run(&actor, request.clone()).await;
            let left = reply.map_or(0, |reply| reply.left);
            if left == 0 {
                return;
            }
            pause = (Duration::from_millis(left) / 3).max(SHORTEST_WAIT);
        }

        if has_resumed {
            return;
        }
    }
}

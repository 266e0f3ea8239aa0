//! Asks the backend on behalf of each [`Line`].
//!
//! That runs on the session's background thread, so no caller depends on another one being polled.

use std::collections::HashMap;
use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::ids::Id;
use agentcoord_core::limiter::{AdmitCalls, WaitingCall};
use agentcoord_core::op::Actor;
use agentcoord_core::{Disposition, Error, Result, boxed};
use agentcoord_system::fork::PerProcess;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::line::{Batch, Line};
use crate::backend::connection::Connection;
use crate::session::{CoordinationClient, Standing};

/// The delay before a line asks again during an outage.
const OUTAGE_INTERVAL: Duration = Duration::from_millis(250);

/// A session, and a limiter's name.
type LineKey = (Id, String);

struct SharedLine {
    // Never held across an await.
    line: Mutex<Line>,
    changed: Notify,
}

/// Returns this process's lines, each of which has an [`Asker`]. Lock this before any of them.
fn all_lines() -> &'static Mutex<HashMap<LineKey, Arc<SharedLine>>> {
    static LINES: PerProcess<Mutex<HashMap<LineKey, Arc<SharedLine>>>> = PerProcess::new();
    LINES.get_or_init(Mutex::default)
}

/// Waits in the session's line until a call has been admitted and charged.
pub(super) async fn wait_for_turn(
    client: &CoordinationClient,
    name: &str,
    price: WaitingCall,
    wait: Duration,
) -> Result<()> {
    let place = Place::join(client, name, price, wait)?;

    poll_fn(|context| {
        let mut line = place.shared.line.lock();
        let has_come_back = line.come_back(place.number, Instant::now());
        let outcome = line.poll(place.number, context.waker(), || client.stop_lease());

        if has_come_back || line.is_empty() {
            place.shared.changed.notify_one();
        }
        outcome
    })
    .await
}

/// Has the session's line ask again at once, if there is one.
pub(super) fn announce_refund(client: &CoordinationClient, name: &str) {
    let key = (client.session_id().clone(), name.to_owned());
    if let Some(shared) = all_lines().lock().get(&key) {
        shared.changed.notify_one();
    }
}

/// A caller's place in a line, which it leaves when this is dropped.
struct Place {
    shared: Arc<SharedLine>,
    number: u64,
}

impl Place {
    fn join(client: &CoordinationClient, name: &str, price: WaitingCall, wait: Duration) -> Result<Self> {
        let key = (client.session_id().clone(), name.to_owned());
        let mut lines = all_lines().lock();

        let shared = match lines.get(&key) {
            Some(shared) => Arc::clone(shared),
            None => {
                let shared = Asker::start(client, key.clone())?;
                lines.insert(key, Arc::clone(&shared));
                shared
            }
        };

        let number = shared.line.lock().join(price, wait, Instant::now());
        shared.changed.notify_one();
        Ok(Self { shared, number })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.shared.line.lock().leave(self.number) {
            self.shared.changed.notify_one();
        }
    }
}

/// The background task of one line. It doesn't keep the session open.
struct Asker {
    key: LineKey,
    shared: Arc<SharedLine>,
    connection: Connection,
    actor: Actor,
    standing: watch::Receiver<Standing>,
    /// Whether the limiter has one of this line's callers down as its oldest.
    is_remembered: bool,
    is_in_outage: bool,
}

impl Asker {
    fn start(client: &CoordinationClient, key: LineKey) -> Result<Arc<SharedLine>> {
        let shared = Arc::new(SharedLine {
            line: Mutex::new(Line::new(key.1.clone(), Instant::now())),
            changed: Notify::new(),
        });

        client.connection().spawn_background(|connection| {
            let asker = Self {
                key,
                shared: Arc::clone(&shared),
                connection,
                actor: client.actor().clone(),
                standing: client.standing(),
                is_remembered: false,
                is_in_outage: false,
            };
            Box::pin(asker.run())
        })?;
        Ok(shared)
    }

    async fn run(mut self) {
        // Wait for the first caller, which joins right after starting this task.
        self.shared.changed.notified().await;

        loop {
            self.refund_unused_turns().await;
            let ask_at = self.ask().await;
            if self.remove_finished_line() {
                return;
            }
            self.wait_for_duty(ask_at).await;
        }
    }

    #[boxed]
    async fn refund_unused_turns(&self) {
        let refund = {
            let mut line = self.shared.line.lock();
            line.withdraw_old_offers(Instant::now());
            line.take_refund()
        };

        if let Some(refund) = refund {
            // If this fails, the turns just go unused.
            drop(self.connection.run(&self.actor, refund).await);
        }
    }

    /// Asks for the first callers, or says that there are none left. Returns when to ask again.
    #[boxed]
    async fn ask(&mut self) -> Instant {
        let batch = self.shared.line.lock().next_batch(Instant::now());
        if batch.calls.is_empty() && !self.is_remembered {
            return Instant::now();
        }

        let (session, name) = &self.key;
        let request = AdmitCalls::new(name, session.as_str(), batch.calls.clone());
        let outcome = self.connection.run(&self.actor, request).await;

        // After a failure, the limiter soon forgets the caller by itself.
        self.is_remembered = outcome.as_ref().is_ok_and(|reply| reply.is_remembered);
        match outcome {
            Ok(reply) => {
                self.is_in_outage = false;
                self.shared.line.lock().apply(&batch, &reply, Instant::now())
            }
            Err(error) => self.handle_failure(&batch, error),
        }
    }

    /// Fails the callers that can't wait for the backend to recover. Returns when to ask again.
    fn handle_failure(&mut self, batch: &Batch, error: Error) -> Instant {
        let now = Instant::now();
        if error.disposition() == Disposition::Permanent {
            self.shared.line.lock().fail_first(batch, error);
            return now;
        }

        if !self.is_in_outage {
            tracing::warn!(%error, "the backend is not responding, so the limiter {} is holding all calls", self.key.1);
            self.is_in_outage = true;
        }
        let reason = match error {
            Error::Unavailable { reason, .. } => reason,
            other => other.to_string(),
        };
        self.shared.line.lock().fail_overdue(batch, &reason, now);
        now + OUTAGE_INTERVAL
    }

    /// Removes the line if nothing depends on it anymore, and returns whether it did.
    fn remove_finished_line(&self) -> bool {
        let mut lines = all_lines().lock();
        let line = self.shared.line.lock();

        let is_spreading = line.is_spreading(Instant::now()) && !self.has_session_ended();
        let is_finished = line.is_empty() && !self.is_remembered && !is_spreading;
        if is_finished {
            lines.remove(&self.key);
        }
        is_finished
    }

    fn has_session_ended(&self) -> bool {
        *self.standing.borrow() == Standing::Ended
    }

    async fn wait_for_duty(&mut self, ask_at: Instant) {
        let next_duty = self.shared.line.lock().next_duty(ask_at, Instant::now());
        let due = async {
            match next_duty {
                Some(at) => tokio::time::sleep_until(at.into()).await,
                None => pending().await,
            }
        };

        let was_open = !self.has_session_ended();
        tokio::select! {
            biased;
            () = self.shared.changed.notified() => {}
            () = due => {}
            Ok(_) = self.standing.wait_for(|standing| *standing == Standing::Ended), if was_open => {}
        }
    }
}

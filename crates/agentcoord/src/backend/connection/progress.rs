//! When the backend last replied, so that time spent in a busy connection's queue isn't mistaken for an outage, and
//! an outage isn't mistaken for a slow handler.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::engine::EngineKind;
use parking_lot::Mutex;

use crate::backend::engine::Opened;

/// How often to check on a call that's taking longer than the patience.
const SLOW_CALL_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A shorter wait for a reply is an ordinary round trip.
const SHORTEST_OUTAGE: Duration = Duration::from_secs(1);

/// The latest outcomes of a link's calls. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress(Arc<Mutex<Latest>>);

#[derive(Debug, Default)]
struct Latest {
    reply: Option<Instant>,
    failure: Option<Instant>,
    /// Each mutation that Redis has yet to answer holds a clone, so the reference count says whether there are any.
    in_flight: Arc<()>,
    /// When the first write was attempted since the last one that got through.
    blocked_since: Option<Instant>,
    /// The length of all the outages that are over.
    past_outages: Duration,
}

impl Latest {
    fn has_failed_since(&self, started: Instant) -> bool {
        self.failure.is_some_and(|failure| failure >= started)
    }

    fn has_calls_in_flight(&self) -> bool {
        // One of the references is this struct's own.
        Arc::strong_count(&self.in_flight) > 1
    }
}

impl Progress {
    /// Counts a mutation as in flight until the result is dropped. Only those that are sent to Redis count.
    pub(super) fn begin_call(&self, opened: &Opened) -> Option<Arc<()>> {
        (opened.serving.engine == EngineKind::Redis).then(|| Arc::clone(&self.0.lock().in_flight))
    }

    pub(super) fn record_reply(&self, opened: &Opened) {
        // SQLite serves reads even while every write is stuck.
        if opened.serving.engine == EngineKind::Redis {
            self.0.lock().reply = Some(Instant::now());
        }
    }

    pub(super) fn record_write_attempt(&self) {
        self.0.lock().blocked_since.get_or_insert_with(Instant::now);
    }

    pub(super) fn record_write(&self) {
        let mut latest = self.0.lock();
        let blocked_for = latest
            .blocked_since
            .take()
            .map_or(Duration::ZERO, |since| since.elapsed());
        if blocked_for >= SHORTEST_OUTAGE {
            latest.past_outages += blocked_for;
        }
    }

    /// This includes the wait for a write that has yet to get through, until that turns out to be short.
    pub(super) fn time_in_outages(&self) -> Duration {
        let latest = self.0.lock();
        latest.past_outages + latest.blocked_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn record_failure(&self) {
        self.0.lock().failure = Some(Instant::now());
    }

    /// Returns when the backend went quiet, as seen by a call that began at `started`.
    pub(super) fn quiet_since(&self, started: Instant) -> Instant {
        self.0.lock().reply.map_or(started, |reply| reply.max(started))
    }

    /// Resolves once there has been no reply for `patience`. After a failure, replies no longer extend the wait,
    /// because a server may answer some calls and refuse others forever.
    pub(super) async fn wait_for_stall(&self, patience: Duration) {
        let started = Instant::now();
        let mut time_left = patience;

        while !time_left.is_zero() {
            tokio::time::sleep(time_left).await;
            if self.0.lock().has_failed_since(started) {
                return;
            }
            time_left = patience.saturating_sub(self.quiet_since(started).elapsed());

            // A large request may still be on its way. If its connection stalls, it fails by itself.
            if self.0.lock().has_calls_in_flight() {
                time_left = time_left.max(SLOW_CALL_CHECK_INTERVAL);
            }
        }
    }
}

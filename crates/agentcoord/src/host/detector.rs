//! The failure detector, which tells a Redis outage from a brief interruption.

use std::time::{Duration, Instant};

use agentcoord_core::ids::Epoch;
use agentcoord_core::replica::Gap;
use parking_lot::Mutex;

/// The failure detector's state for one epoch.
#[derive(Debug, Default)]
pub(crate) struct FailureDetector {
    // Never held across an await.
    suspicion: Mutex<Option<Suspicion>>,
}

#[derive(Clone, Copy, Debug)]
struct Suspicion {
    epoch: Epoch,
    /// When the earliest failed call started.
    since: Instant,
    /// The number of failed probes since then.
    looks: u32,
    /// Whether Redis has lost acknowledged changes.
    has_lost: bool,
    /// Changes that this host can no longer read.
    missing: Option<Gap>,
}

/// How many probes must fail. Time alone isn't enough, because a suspended process wakes up to find the whole window
/// elapsed.
const LOOKS: u32 = 2;

impl FailureDetector {
    /// Records a failed call that started at `begun`.
    pub(crate) fn suspect(&self, epoch: Epoch, begun: Instant) {
        let mut suspicion = self.suspicion.lock();
        match &mut *suspicion {
            Some(suspicion) if suspicion.epoch == epoch => suspicion.since = suspicion.since.min(begun),
            other => {
                *other = Some(Suspicion {
                    epoch,
                    since: begun,
                    looks: 0,
                    has_lost: false,
                    missing: None,
                });
            }
        }
    }

    /// Records that Redis has lost acknowledged changes.
    pub(crate) fn has_lost(&self, epoch: Epoch) {
        self.suspect(epoch, Instant::now());
        if let Some(suspicion) = &mut *self.suspicion.lock() {
            suspicion.has_lost = true;
        }
    }

    /// Records changes that Redis dropped before this host could read them.
    pub(crate) fn misses(&self, epoch: Epoch, gap: Gap) {
        if let Some(suspicion) = self
            .suspicion
            .lock()
            .as_mut()
            .filter(|suspicion| suspicion.epoch == epoch)
        {
            suspicion.missing = Some(gap);
        }
    }

    /// Returns the changes in this epoch's log that this host can no longer read.
    pub(crate) fn missing(&self, epoch: Epoch) -> Option<Gap> {
        self.suspicion
            .lock()
            .filter(|suspicion| suspicion.epoch == epoch)?
            .missing
    }

    /// Clears the suspicion, unless Redis has lost changes.
    pub(crate) fn clear(&self, epoch: Epoch) {
        let mut suspicion = self.suspicion.lock();
        // A server that accepts writes again has still lost the earlier ones.
        if suspicion.is_some_and(|suspicion| suspicion.epoch == epoch && !suspicion.has_lost) {
            *suspicion = None;
        }
    }

    pub(crate) fn is_suspected(&self, epoch: Epoch) -> bool {
        self.suspicion.lock().is_some_and(|suspicion| suspicion.epoch == epoch)
    }

    /// Returns whether Redis has lost changes even though it appears to be the same instance.
    pub(crate) fn has_found_loss(&self, epoch: Epoch) -> bool {
        self.suspicion
            .lock()
            .is_some_and(|suspicion| suspicion.epoch == epoch && suspicion.has_lost)
    }

    /// Records a failed probe. Returns whether the failures have lasted long enough to count as an outage.
    pub(crate) fn confirm(&self, epoch: Epoch, window: Duration) -> bool {
        // A command may start with a probe, without any failed call before it.
        self.suspect(epoch, Instant::now());
        let mut suspicion = self.suspicion.lock();
        let Some(suspicion) = &mut *suspicion else { return false };
        suspicion.looks += 1;
        suspicion.looks >= LOOKS && suspicion.since.elapsed() >= window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failed_look_after_a_long_pause_is_no_outage() {
        let detector = FailureDetector::default();
        let long_ago = Instant::now()
            .checked_sub(Duration::from_secs(60))
            .expect("the machine is up for longer");
        detector.suspect(Epoch(7), long_ago);
        assert!(!detector.confirm(Epoch(7), Duration::from_secs(1)));
        assert!(detector.confirm(Epoch(7), Duration::from_secs(1)));
    }

    #[test]
    fn suspicion_belongs_to_its_epoch_and_ends_with_a_write() {
        let detector = FailureDetector::default();
        detector.suspect(Epoch(7), Instant::now());
        assert!(detector.is_suspected(Epoch(7)) && !detector.is_suspected(Epoch(8)));
        detector.clear(Epoch(7));
        assert!(!detector.is_suspected(Epoch(7)));
        detector.has_lost(Epoch(8));
        detector.clear(Epoch(8));
        assert!(
            detector.has_found_loss(Epoch(8)),
            "a write does not bring back what is lost"
        );
    }
}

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
    failed_probes: u32,
    /// Whether Redis has lost acknowledged changes.
    has_lost: bool,
    /// Changes that this host can no longer read.
    gap: Option<Gap>,
}

/// How many probes must fail. Time alone isn't enough, because a suspended process wakes up to find the whole window
/// elapsed.
const MIN_FAILED_PROBES: u32 = 2;

impl FailureDetector {
    /// Records a failed call that began at `started`.
    pub(crate) fn suspect(&self, epoch: Epoch, started: Instant) {
        let mut suspicion = self.suspicion.lock();
        match &mut *suspicion {
            Some(suspicion) if suspicion.epoch == epoch => suspicion.since = suspicion.since.min(started),
            other => {
                *other = Some(Suspicion {
                    epoch,
                    since: started,
                    failed_probes: 0,
                    has_lost: false,
                    gap: None,
                });
            }
        }
    }

    /// Records that Redis has lost acknowledged changes.
    pub(crate) fn record_loss(&self, epoch: Epoch) {
        self.suspect(epoch, Instant::now());
        if let Some(suspicion) = &mut *self.suspicion.lock() {
            suspicion.has_lost = true;
        }
    }

    /// Records changes that Redis dropped before this host could read them.
    pub(crate) fn record_gap(&self, epoch: Epoch, gap: Gap) {
        if let Some(suspicion) = &mut *self.suspicion.lock()
            && suspicion.epoch == epoch
        {
            suspicion.gap = Some(gap);
        }
    }

    /// Returns the changes in this epoch's log that this host can no longer read.
    pub(crate) fn gap(&self, epoch: Epoch) -> Option<Gap> {
        let suspicion = self.suspicion.lock().filter(|suspicion| suspicion.epoch == epoch)?;
        suspicion.gap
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
    pub(crate) fn record_failed_probe(&self, epoch: Epoch, window: Duration) -> bool {
        // A command may start with a probe, without any failed call before it.
        self.suspect(epoch, Instant::now());

        let mut suspicion = self.suspicion.lock();
        let Some(suspicion) = &mut *suspicion else { return false };
        suspicion.failed_probes += 1;
        suspicion.failed_probes >= MIN_FAILED_PROBES && suspicion.since.elapsed() >= window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failed_probe_after_a_long_pause_is_not_an_outage() {
        let detector = FailureDetector::default();
        let long_ago = Instant::now()
            .checked_sub(Duration::from_secs(60))
            .expect("the machine has been up for over a minute");

        detector.suspect(Epoch(7), long_ago);
        assert!(!detector.record_failed_probe(Epoch(7), Duration::from_secs(1)));
        assert!(detector.record_failed_probe(Epoch(7), Duration::from_secs(1)));
    }

    #[test]
    fn suspicion_is_per_epoch_and_cleared_unless_changes_were_lost() {
        let detector = FailureDetector::default();
        detector.suspect(Epoch(7), Instant::now());
        assert!(detector.is_suspected(Epoch(7)) && !detector.is_suspected(Epoch(8)));

        detector.clear(Epoch(7));
        assert!(!detector.is_suspected(Epoch(7)));

        detector.record_loss(Epoch(8));
        detector.clear(Epoch(8));
        assert!(
            detector.has_found_loss(Epoch(8)),
            "a write does not bring back what is lost"
        );
    }
}

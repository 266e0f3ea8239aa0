//! The machine's clocks, which a workflow's test can move forward for its own session.

use std::sync::atomic::{AtomicU64, Ordering};

use agentcoord_core::time::{Clock, Reading};
use agentcoord_fs::SystemClock;

#[derive(Debug, Default)]
pub(super) struct HostClock {
    system: SystemClock,
    skipped: AtomicU64,
}

impl HostClock {
    pub(super) fn skip(&self, millis: u64) {
        self.skipped.fetch_add(millis, Ordering::Relaxed);
    }
}

impl Clock for HostClock {
    fn read(&self) -> Reading {
        let skipped = self.skipped.load(Ordering::Relaxed);
        let mut reading = self.system.read();
        reading.wall += skipped;
        reading.own_wall += skipped;
        reading.boot += skipped;
        reading
    }
}

//! A clock that moves only when a test advances it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentcoord_core::time::{Clock, Reading};

/// A manual clock. The boot clock and wall clock advance together, and the wall clock can also be shifted on its own.
#[derive(Debug)]
pub struct ManualClock {
    reading: Mutex<Reading>,
}

impl Default for ManualClock {
    fn default() -> Self {
        let wall = 1_760_000_000_000;
        let reading = Reading {
            wall,
            own_wall: wall,
            boot_id: "boot-1".to_owned(),
            boot: 1_000_000,
        };
        Self {
            reading: Mutex::new(reading),
        }
    }
}

impl ManualClock {
    fn reading(&self) -> MutexGuard<'_, Reading> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Advances both clocks.
    pub fn advance(&self, by: Duration) {
        let ms = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
        let mut reading = self.reading();
        reading.wall += ms;
        reading.own_wall += ms;
        reading.boot += ms;
    }

    /// Shifts only the backend's wall clock.
    pub fn set_wall_by(&self, ms: i64) {
        let mut reading = self.reading();
        reading.wall = reading.wall.saturating_add_signed(ms);
    }

    /// Simulates a reboot, with the new boot clock at `boot`.
    pub fn reboot(&self, boot_id: &str, boot: u64) {
        let mut reading = self.reading();
        reading.boot_id = boot_id.to_owned();
        reading.boot = boot;
    }
}

impl Clock for ManualClock {
    fn read(&self) -> Reading {
        self.reading().clone()
    }
}

//! This machine's clocks.

use std::time::{SystemTime, UNIX_EPOCH};

use agentcoord_core::time::{Clock, Reading, millis};
use agentcoord_system::machine;

/// The machine's wall clock and boot clock.
#[derive(Clone, Debug)]
pub struct SystemClock {
    boot_id: String,
}

impl SystemClock {
    /// Creates the clock, and reads the current boot ID.
    #[must_use]
    pub fn new() -> Self {
        Self {
            boot_id: machine::boot_clock_id(),
        }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn read(&self) -> Reading {
        let boot = millis(machine::boot_clock());
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, millis);
        Reading {
            wall,
            own_wall: wall,
            boot_id: self.boot_id.clone(),
            boot,
        }
    }
}

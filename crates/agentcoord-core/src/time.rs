//! The two times of the system. Nothing here reads a clock: readings are passed in.
//!
//! *Lease time* is a millisecond counter of the namespace that jumps of wall clocks do not disturb. Callers send a
//! reading of their boot clock, and the counter moves by the difference (see [`LeaseClock::at`]). All deadlines of
//! locks, claims, sessions, offers, approvals and idempotency keys are lease times. *Wall time* (milliseconds since 1970,
//! UTC) is for display and for calendar dates: start times of tasks, audit times.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::Epoch;
use crate::limits;

/// Milliseconds of the namespace's lease clock.
pub type LeaseMs = u64;
/// Milliseconds since 1970-01-01T00:00:00Z.
pub type WallMs = u64;

/// "Nothing is due": later than any time, exact in a double.
pub const NEVER: u64 = (1 << 53) - 1;

/// One reading of the clocks that a step uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// Wall clock of the engine.
    pub wall: WallMs,
    /// Wall clock of the caller. It differs from that of the engine when they run on two machines.
    pub own_wall: WallMs,
    /// The boot that `boot` counts from.
    pub boot_id: String,
    /// Time since the boot of the caller's machine in milliseconds, including the time in which it slept.
    pub boot: u64,
}

/// Reads the clocks of the machine. The engines have the real one; tests use one that is moved by hand.
pub trait Clock: std::fmt::Debug + Send + Sync {
    /// Returns a reading of all clocks at once.
    fn read(&self) -> Reading;
}

/// The longest step of the engine's wall clock that lease time follows when the caller's clock disagrees, in milliseconds.
pub const WALL_STEP_LIMIT: u64 = 15_000;

/// The longest gap of a wall clock that the deletion of history follows when no boot clock measured it, in milliseconds.
pub const WALL_GAP_LIMIT: u64 = 24 * 3_600_000;

/// The namespace's lease clock as it was at the last step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseClock {
    /// Lease time at the last step.
    pub now: LeaseMs,
    /// Wall clock of the engine at the last step.
    pub wall: WallMs,
    /// Boot id of the last caller.
    pub boot_id: String,
    /// Boot clock of the last caller.
    pub boot: u64,
    /// The wall time by which history is deleted. It moves with the lease clock, so that one caller with a wrong wall clock
    /// deletes nothing.
    pub sure: WallMs,
    /// The epoch of the last step.
    pub epoch: Epoch,
    /// Until then clients may be reconnecting, because that epoch has begun after another one.
    pub reconnect_until: LeaseMs,
}

impl LeaseClock {
    /// Returns the time since the last step, in milliseconds; 0 when there was none.
    ///
    /// With the same boot id as before, it is the boot clock's difference. With another boot id, it is as much as the wall
    /// clocks of the engine and of the caller agree on, so that one clock that was set ends no leases.
    #[must_use]
    pub fn passed(&self, reading: &Reading) -> u64 {
        // Without an earlier step there is no reading to compare with.
        if self.epoch == Epoch(0) {
            return 0;
        }
        if self.boot_id == reading.boot_id {
            // Requests can overtake each other, so this reading may be older than the last one.
            return reading.boot.saturating_sub(self.boot);
        }
        let since = |wall: WallMs| wall.saturating_sub(self.wall);
        since(reading.wall).min(since(reading.own_wall).max(WALL_STEP_LIMIT))
    }

    /// Moves the clock to a new reading; it never goes back.
    ///
    /// It stands still between the last step of an epoch and the first step of the next, because the engine may have been
    /// away.
    #[must_use]
    pub fn at(&self, reading: &Reading, epoch: Epoch) -> Self {
        let (same_boot, same_epoch) = (self.boot_id == reading.boot_id, self.epoch == epoch);
        let step = if same_epoch { self.passed(reading) } else { 0 };
        let now = self.now + step;
        let gap = if same_epoch && same_boot {
            WALL_STEP_LIMIT
        } else {
            WALL_GAP_LIMIT
        };
        Self {
            now,
            wall: reading.wall,
            boot_id: reading.boot_id.clone(),
            // With an older reading, the next step would count the time since then twice.
            boot: if same_boot {
                self.boot.max(reading.boot)
            } else {
                reading.boot
            },
            sure: if self.sure == 0 {
                reading.wall
            } else {
                reading.wall.min(self.sure + step + gap)
            },
            epoch,
            reconnect_until: if same_epoch || self.epoch == Epoch(0) {
                self.reconnect_until
            } else {
                now + limits::RECONNECT
            },
        }
    }

    /// Computes until when an offer stands that is made now.
    #[must_use]
    pub fn offer_until(&self) -> LeaseMs {
        (self.now + limits::OFFER).max(self.reconnect_until)
    }

    /// Estimates the wall time at which a lease time will be reached. Clocks may run unevenly, so this is for display
    /// only.
    #[must_use]
    pub fn wall_at(&self, lease: LeaseMs) -> WallMs {
        (self.wall + lease).saturating_sub(self.now)
    }
}

/// Converts a duration to milliseconds.
#[must_use]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCH: Epoch = Epoch(7);

    fn clock() -> LeaseClock {
        LeaseClock {
            now: 1_000,
            wall: 5_000_000,
            boot_id: "a".into(),
            boot: 100,
            sure: 5_000_000,
            epoch: EPOCH,
            reconnect_until: 0,
        }
    }

    fn reading(wall: u64, boot_id: &str, boot: u64) -> Reading {
        Reading {
            wall,
            own_wall: wall,
            boot_id: boot_id.into(),
            boot,
        }
    }

    #[test]
    fn wall_clock_jump_does_not_move_leases_on_the_same_boot() {
        assert_eq!(clock().at(&reading(5_000_000 + 3_600_000, "a", 150), EPOCH).now, 1_050);
        assert_eq!(clock().at(&reading(5_000_000 - 3_600_000, "a", 150), EPOCH).now, 1_050);
    }

    #[test]
    fn lease_time_between_hosts_runs_at_true_speed_as_far_as_two_clocks_agree() {
        let hour = 3_600_000;
        let at = |wall, own_wall| {
            clock()
                .at(
                    &Reading {
                        own_wall,
                        ..reading(wall, "b", 9)
                    },
                    EPOCH,
                )
                .now
                - 1_000
        };
        let was = clock().wall;
        assert_eq!(at(was + 700, was + 700), 700);
        assert_eq!(at(was + hour, was + hour), hour, "hosts that call once an hour");
        assert_eq!(at(was + hour, was + 20_000), 20_000, "the engine's clock was set");
        assert_eq!(at(was + 20_000, was + hour), 20_000, "the caller's clock is wrong");
        assert_eq!(at(was + hour, was - hour), WALL_STEP_LIMIT);
        assert_eq!(at(was - hour, was + 700), 0);
    }

    #[test]
    fn lease_time_stands_still_between_two_epochs() {
        let later = clock().at(&reading(5_000_000 + 3_600_000, "a", 3_600_100), Epoch(8));
        assert_eq!(later.now, 1_000);
        assert_eq!(later.offer_until(), 1_000 + limits::RECONNECT);
        let then = later.at(&reading(5_000_000 + 3_700_000, "a", 3_700_100), Epoch(8));
        assert_eq!(then.now, 101_000);
        assert_eq!(then.offer_until(), then.now + limits::OFFER);
    }
}

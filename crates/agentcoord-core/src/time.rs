//! The two kinds of time that AgentCoord uses. Nothing here reads a clock, because readings are always passed in.
//!
//! *Lease time* is a per-namespace millisecond counter that isn't affected by wall clock jumps. Callers send a reading
//! of their boot clock, and the counter advances by the difference (see [`LeaseClock::at`]). The deadlines of locks,
//! claims, sessions, offers, approvals and idempotency keys are all in lease time.
//!
//! *Wall time* (milliseconds since the Unix epoch) is used for display and for calendar dates, such as task start times
//! and audit timestamps.
//!
//! Lease time stands still between two epochs. A wait mustn't, so its [`Deadline`] is on both clocks.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::ids::Epoch;
use crate::limits;

/// Milliseconds on the namespace's lease clock. This isn't a date, and can only be compared with other lease times.
pub type LeaseMs = u64;
/// Milliseconds since 1970-01-01T00:00:00Z. [`system_time`] converts it.
pub type WallMs = u64;

/// Means that nothing is due. It's later than any real time, and a double can represent it exactly.
pub const NEVER: u64 = (1 << 53) - 1;

/// One reading of the clocks that a transaction uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The backend's wall clock.
    pub wall: WallMs,
    /// The caller's wall clock, which can differ from the backend's if they're on different machines.
    pub own_wall: WallMs,
    /// Identifies the boot that `boot` counts from.
    pub boot_id: String,
    /// Milliseconds since the caller's machine booted, including time spent asleep.
    pub boot: u64,
}

/// Reads the machine's clocks. Backends use the real ones, while tests use one that they advance manually.
pub trait Clock: std::fmt::Debug + Send + Sync {
    /// Returns a reading of all clocks at once.
    fn read(&self) -> Reading;
}

/// The largest jump in the backend's wall clock that lease time follows if the caller's clock disagrees, in
/// milliseconds.
pub const WALL_STEP_LIMIT: u64 = 15_000;

/// The largest wall clock gap that history pruning trusts if no boot clock measured it, in milliseconds.
pub const WALL_GAP_LIMIT: u64 = 24 * 3_600_000;

/// The namespace's lease clock, as of the last transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseClock {
    /// The lease time at the last transaction.
    pub now: LeaseMs,
    /// The backend's wall clock at the last transaction.
    pub wall: WallMs,
    /// The last caller's boot ID.
    pub boot_id: String,
    /// The last caller's boot clock.
    pub boot: u64,
    /// The wall time used for pruning history. It advances with the lease clock, so that a single caller with a bad
    /// wall clock can't cause deletions.
    pub sure: WallMs,
    /// The epoch of the last transaction.
    pub epoch: Epoch,
    /// The end of the grace period in which clients may still be reconnecting after an epoch change.
    pub reconnect_until: LeaseMs,
}

impl LeaseClock {
    /// Returns the milliseconds since the last transaction, or 0 if there hasn't been one.
    ///
    /// If the boot ID hasn't changed, this comes from the boot clock. Otherwise, it's as much time as the backend's and
    /// the caller's wall clocks agree on, so that resetting one clock doesn't expire leases.
    #[must_use]
    pub fn passed(&self, reading: &Reading) -> u64 {
        // Without an earlier transaction there is no reading to compare with.
        if self.epoch == Epoch(0) {
            return 0;
        }
        if self.boot_id == reading.boot_id {
            // Requests can overtake each other, so this reading may be older than the last one.
            return reading.boot.saturating_sub(self.boot);
        }

        // Follow the backend's clock, but only as far as the caller's clock confirms. Small steps need no confirmation.
        let backend_elapsed = reading.wall.saturating_sub(self.wall);
        let caller_elapsed = reading.own_wall.saturating_sub(self.wall);
        let max_elapsed = caller_elapsed.max(WALL_STEP_LIMIT);
        backend_elapsed.min(max_elapsed)
    }

    /// Advances the clock to a new reading. It never goes backward.
    ///
    /// The clock is paused between the last transaction of one epoch and the first of the next, because the backend may
    /// have been down.
    #[must_use]
    pub fn at(&self, reading: &Reading, epoch: Epoch) -> Self {
        let is_same_boot = self.boot_id == reading.boot_id;
        let is_same_epoch = self.epoch == epoch;
        let elapsed = if is_same_epoch { self.passed(reading) } else { 0 };
        let now = self.now + elapsed;

        // If we kept an older reading, the next transaction would count the time since then twice.
        let boot = if is_same_boot {
            self.boot.max(reading.boot)
        } else {
            reading.boot
        };

        // The time used for pruning follows the wall clock, but only gains on the lease clock by a limited amount in
        // each transaction. It's 0 until the first transaction.
        let max_jump = if is_same_epoch && is_same_boot {
            WALL_STEP_LIMIT
        } else {
            WALL_GAP_LIMIT
        };
        let sure = if self.sure == 0 {
            reading.wall
        } else {
            reading.wall.min(self.sure + elapsed + max_jump)
        };

        // Clients get time to reconnect after an epoch change. The very first transaction has no earlier clients to
        // wait for.
        let reconnect_until = if is_same_epoch || self.epoch == Epoch(0) {
            self.reconnect_until
        } else {
            now + limits::RECONNECT
        };

        Self {
            now,
            wall: reading.wall,
            boot_id: reading.boot_id.clone(),
            boot,
            sure,
            epoch,
            reconnect_until,
        }
    }

    /// Returns when an offer made now would expire.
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

/// When a wait ends: at a lease time or at a wall time, whichever comes first. Either may be [`NEVER`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    pub(crate) lease: LeaseMs,
    pub(crate) wall: WallMs,
}

impl Deadline {
    /// Returns the lease time at which it will be reached, unless that clock is paused again.
    #[must_use]
    pub fn lease_time(self, clock: &LeaseClock) -> LeaseMs {
        if self.wall == NEVER {
            return self.lease;
        }
        self.lease.min(clock.now + self.wall.saturating_sub(clock.wall))
    }

    /// Returns what sorts deadlines in the order in which they're reached.
    #[must_use]
    pub fn rank(self, clock: &LeaseClock) -> (LeaseMs, WallMs) {
        (self.lease_time(clock), self.wall)
    }

    /// Returns whether something that happened at these times was early enough.
    #[must_use]
    pub fn admits(self, lease: LeaseMs, wall: WallMs) -> bool {
        lease <= self.lease && wall <= self.wall
    }
}

impl From<LeaseMs> for Deadline {
    fn from(lease: LeaseMs) -> Self {
        Self { lease, wall: NEVER }
    }
}

/// Converts a duration to milliseconds.
#[must_use]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a wall time to a `SystemTime`. Times after the year 9999 are clamped, because not every system can
/// represent them.
#[must_use]
pub fn system_time(wall: WallMs) -> SystemTime {
    const END_OF_YEAR_9999: WallMs = 253_402_300_799_999;

    SystemTime::UNIX_EPOCH + Duration::from_millis(wall.min(END_OF_YEAR_9999))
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
    fn any_wall_time_converts_to_a_system_time() {
        assert_eq!(
            system_time(1_500),
            SystemTime::UNIX_EPOCH + Duration::from_millis(1_500)
        );
        assert_eq!(system_time(u64::MAX), system_time(NEVER));
    }

    #[test]
    fn wall_clock_jump_does_not_move_leases_on_the_same_boot() {
        assert_eq!(clock().at(&reading(5_000_000 + 3_600_000, "a", 150), EPOCH).now, 1_050);
        assert_eq!(clock().at(&reading(5_000_000 - 3_600_000, "a", 150), EPOCH).now, 1_050);
    }

    #[test]
    fn lease_time_across_hosts_advances_as_far_as_both_clocks_agree() {
        let hour = 3_600_000;
        let elapsed = |wall, own_wall| {
            let reading = Reading {
                own_wall,
                ..reading(wall, "b", 9)
            };
            clock().at(&reading, EPOCH).now - clock().now
        };

        let start = clock().wall;
        assert_eq!(elapsed(start + 700, start + 700), 700);
        assert_eq!(
            elapsed(start + hour, start + hour),
            hour,
            "hosts that call once an hour"
        );
        assert_eq!(
            elapsed(start + hour, start + 20_000),
            20_000,
            "the backend's clock jumped"
        );
        assert_eq!(
            elapsed(start + 20_000, start + hour),
            20_000,
            "the caller's clock is wrong"
        );
        assert_eq!(elapsed(start + hour, start - hour), WALL_STEP_LIMIT);
        assert_eq!(elapsed(start - hour, start + 700), 0);
    }

    #[test]
    fn lease_time_is_paused_between_epochs() {
        let later = clock().at(&reading(5_000_000 + 3_600_000, "a", 3_600_100), Epoch(8));
        assert_eq!(later.now, 1_000);
        assert_eq!(later.offer_until(), 1_000 + limits::RECONNECT);

        let next = later.at(&reading(5_000_000 + 3_700_000, "a", 3_700_100), Epoch(8));
        assert_eq!(next.now, 101_000);
        assert_eq!(next.offer_until(), next.now + limits::OFFER);
    }
}

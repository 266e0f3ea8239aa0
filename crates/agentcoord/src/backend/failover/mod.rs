//! Lossless failover between Redis and SQLite. The protocol is described in `docs/internals/failover.md`.
//!
//! [`journaled`] journals Redis's replies on this host before callers get them, and [`replicate`] applies the Redis log
//! to SQLite. [`mode`] decides which backend is active, and lets SQLite take over. [`failback`] copies the state from
//! SQLite back to Redis, [`resync`] fetches data that SQLite is missing, and [`condition`] reports the status.

pub(crate) mod condition;
pub(crate) mod failback;
pub(crate) mod journaled;
pub(crate) mod mode;
pub(crate) mod replicate;
pub(crate) mod resync;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::Epoch;

/// The result of switching backends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Switched {
    /// The previous backend.
    pub from: EngineKind,
    /// The backend that's active now.
    pub to: EngineKind,
    /// The current epoch.
    pub epoch: Epoch,
    /// The number of records carried over, or `0` if the backend didn't change.
    pub records: usize,
}

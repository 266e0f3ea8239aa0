//! Failover between Redis and files without loss of data; the protocol is in `docs/internals/failover.md`.
//!
//! [`journaled`] journals the answers of Redis on this host before callers get them. [`replicate`] applies the log of
//! Redis to the files. [`failback`] copies the files back to Redis, and [`resync`] data from Redis that the files lack.
//! [`condition`] reports the state. The decisions, and the failover, are in `mode/`.

pub(crate) mod condition;
pub(crate) mod failback;
pub(crate) mod journaled;
pub(crate) mod replicate;
pub(crate) mod resync;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::Epoch;

/// Result of a switch of the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Switched {
    /// The engine before.
    pub from: EngineKind,
    /// The engine now.
    pub to: EngineKind,
    /// The epoch now.
    pub epoch: Epoch,
    /// Number of records carried over; `0` when the engine did not change.
    pub records: usize,
}

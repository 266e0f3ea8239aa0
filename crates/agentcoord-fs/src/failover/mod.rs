//! This host's side of the failover between Redis and SQLite. `docs/internals/failover.md` describes the protocol.
//!
//! While Redis is active, each process writes the replies it gets to a [`journal`], and a [`replica`] follows Redis's
//! log. If there are no journals, [`seen_changes`] tracks what the host has seen. [`mode`] switches backends, and
//! [`mode_watch`] detects the switch. [`redis_health`] records when Redis recovered.

pub mod journal;
pub(crate) mod mode;
pub(crate) mod mode_watch;
pub(crate) mod redis_health;
pub(crate) mod replica;
pub(crate) mod seen_changes;

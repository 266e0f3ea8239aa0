//! This host's part of the failover between Redis and the files; `docs/internals/failover.md` describes the protocol.
//!
//! While Redis serves, each process writes its answers to a [`journal`], and a [`replica`] follows the log of Redis.
//! [`watermarks`] tell how far both go. Without journals, [`seen_changes`] tells what the host has seen. [`mode`]
//! switches the engine, and [`mode_watch`] notices the switch. [`redis_health`] stores since when Redis is healthy
//! again.

pub mod journal;
pub(crate) mod mode;
pub(crate) mod mode_watch;
pub(crate) mod redis_health;
pub(crate) mod replica;
pub(crate) mod seen_changes;
mod watermarks;

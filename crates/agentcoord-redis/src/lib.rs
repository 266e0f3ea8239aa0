//! AgentCoord's backend for Redis and Valkey. It runs the Lua scripts from `agentcoord-core` and performs its reads.
//!
//! This crate has no rules about locks, tasks or agents: it builds keys, calls a script and decodes the reply. It never
//! retries a mutation on its own. After an [`OutcomeUnknown`](agentcoord_core::Error::OutcomeUnknown), the caller can
//! resend the request with the same request number.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod certificate;
mod change_feed;
mod cluster;
mod config;
mod connection;
#[doc(hidden)]
pub mod discovery;
mod engine;
mod error;
mod failback_writer;
mod keys;
mod log_reader;
mod memory;
pub mod names;
mod namespace;
mod progress;
mod purge;
mod repository;
mod risk;
mod routing;
mod scheme;
mod sentinel;
mod snapshot;
mod socket;
mod tls;
mod trim;
pub mod upgrade;
mod wakes;
mod wire;

pub use change_feed::{RedisFeed, RedisFollower};
pub use config::{Deadlines, RedisUrl};
pub use connection::Admission;
pub use engine::{RedisEngine, StepOutcome};
pub use error::{find_write_refusal, is_out_of_memory};
pub use failback_writer::{Change, FailbackWriter, new_generation};
pub use memory::Memory;
pub use namespace::{
    Meta, ProbeResult, Role, ServerInfo, close_namespace, create_namespace, probe_server, raise_epoch,
    reopen_namespace, server_info,
};
pub use purge::{RetireOutcome, purge_namespace, retire_namespace};
pub use repository::{Founder, find_founder, repository_of};
pub use risk::Risk;
pub use snapshot::read_snapshot;
pub use trim::trim_events;

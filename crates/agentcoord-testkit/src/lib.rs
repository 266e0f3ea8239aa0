//! Tests of the contract of an engine: conformance cases, harnesses, and a differential test against the engine in
//! memory.
//!
//! Depends on `agentcoord-core` only. The crate of an engine implements [`harness::Harness`] in its tests, expands
//! [`conformance!`] and calls [`differential::run`]. This crate does not depend on how an engine stores data.

// This crate runs only inside tests, which report failures by panics.
#![allow(clippy::missing_panics_doc)]

// Redis has no server for Windows, so only the tests of the file engine run there.

/// The time limit for an event that must happen. It is long, because a slow machine is not a failure of the program.
pub const PATIENCE: std::time::Duration = std::time::Duration::from_secs(300);

pub mod actor;
pub mod authority;
pub mod cases;
pub mod clock;
pub mod describe;
pub mod differential;
#[cfg(unix)]
pub mod fault_proxy;
pub mod harness;
pub mod history;
pub mod list;
pub mod lock_model;
#[cfg(unix)]
mod port;
pub mod random;
#[cfg(unix)]
pub mod redis_server;
pub mod released;
pub mod size;

//! Tests for the contract that every backend must meet: conformance cases, harnesses, and a differential test against
//! the in-memory backend.
//!
//! This crate depends only on `agentcoord-core` and doesn't care how a backend stores its data. In its tests, a backend
//! crate implements [`harness::Harness`], expands [`conformance!`] and calls [`differential::run`].

// This crate only runs inside tests, which report failures by panicking.
#![allow(clippy::missing_panics_doc)]

/// How long to wait for something that must happen. It's generous, because a slow machine shouldn't fail a test.
pub const TEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(300);

#[cfg_attr(test, allow(dead_code, unused_imports, reason = "only the cases use some of it"))]
pub mod actor;
pub mod authority;
// The cases take most of this crate's compile time, and its unit tests don't use them.
#[cfg(not(test))]
pub mod cases;
pub mod cleanup_ledger;
pub mod clock;
pub mod describe;
pub mod differential;
#[cfg(unix)]
pub mod disturbance;
pub mod downtime;
#[cfg(unix)]
pub mod fault_proxy;
pub mod git;
pub mod harness;
pub mod history;
#[cfg(not(test))]
pub mod list;
pub mod lock_model;
#[cfg(unix)]
mod port;
pub mod random;
// There's no Redis server for Windows, so only the SQLite backend's tests run there.
#[cfg(unix)]
pub mod redis_server;
pub mod released;
pub mod size;
#[cfg(unix)]
pub mod traffic;
pub mod wait;

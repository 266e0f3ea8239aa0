//! Runs a command for each task that a [`Worker`](agentcoord::worker::Worker) claims, for `agentcoord tasks work`.
//! [`python`] supervises the processes of `agentcoord worker`.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod capture;
mod exit_codes;
mod front_end;
mod job;
pub mod python;
mod runner;
mod shutdown;

pub use capture::ResultFormat;
pub use exit_codes::{AmbiguousCode, ExitCodes, SnoozeRule};
pub use front_end::{FrontEnd, Stream};
pub use job::Job;
pub use shutdown::{Cause, Shutdown};

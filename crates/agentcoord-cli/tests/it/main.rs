//! Tests of the real binary, called as people and agents call it.
//!
//! The `land-and-team` stage runs the tests of those two commands, and `slow-tests` runs the others. The ones that
//! `cargo xtask test` runs are in `journeys`.
#![allow(clippy::unwrap_used)]

mod agents;
mod approvals;
mod approvals_signed;
mod arguments;
mod audit;
mod bad_input;
mod board;
mod build_queue;
mod commits;
mod configuration;
mod cooperation;
mod crowd;
mod demo;
mod demo_serve;
mod doctor;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod durability;
mod encodings;
mod escapes;
mod formats;
mod hooks;
mod hooks_events;
mod hooks_merge_warnings;
mod hooks_prompts;
mod hooks_settings;
mod inbox;
mod init;
mod init_proposal;
mod land;
mod land_histories;
mod locks;
mod log;
mod mcp;
mod notify;
mod outcomes;
mod protection;
mod questions;
mod recorder;
mod reference;
mod released;
mod report;
mod run;
mod secrets;
mod serve;
mod status_backlog;
mod store;
#[path = "../support/mod.rs"]
mod support;
mod tasks;
mod team;
mod top;
mod trust;
mod untrusted;
mod watch;

//! The end-to-end tests that `cargo xtask test` runs: the manual's commands, and a journey through each feature that
//! those leave out. The others are in `it`, which takes much longer to build.
#![allow(clippy::unwrap_used)]

mod agents;
mod approvals;
mod dashboard;
mod demo;
mod flow;
mod hooks;
mod keys;
mod mcp;
mod monitoring;
mod notify;
mod readme;
mod settings;
mod setup;
mod store;
#[path = "../support/mod.rs"]
#[allow(dead_code, reason = "`it` uses the rest")]
mod support;
mod team;
mod workflows;

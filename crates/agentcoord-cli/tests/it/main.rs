//! Tests of the real binary, called as people and agents call it.
//!
//! `cargo xtask test` runs `readme` and the tests named `journey_*`. The `land-and-team` stage runs the tests of
//! those two commands, and `slow-tests` runs the others.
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
mod conversation;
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
mod http;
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
mod readme;
mod recorder;
mod reference;
mod released;
mod report;
mod run;
mod screen;
mod secrets;
mod serve;
mod status_backlog;
mod store;
mod tasks;
mod team;
mod terminal;
mod top;
mod trust;
mod untrusted;
mod watch;

//! Tests of the file engine on a real directory, with real processes.
#![allow(clippy::unwrap_used, reason = "a failing step of a test is a failing test")]

mod basics;
mod commits;
mod conformance;
#[cfg(unix)]
mod host_program;
mod mode;
mod peer;
mod processes;
#[cfg(unix)]
mod removal;
mod replica;
#[cfg(unix)]
mod special_files;
mod stage;
mod state_dir;
mod wakes;

//! Tests the SQLite backend in a real directory, with real processes.
#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod basics;
mod commits;
mod conformance;
mod fixture;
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
mod state_dir;
mod wakes;

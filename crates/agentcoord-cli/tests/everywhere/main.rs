//! What works on every system, without Redis. `cargo xtask windows` runs these tests for Windows.
#![allow(clippy::unwrap_used)]

mod commands;
mod repository;
#[cfg(windows)]
mod windows;
mod with_tools;

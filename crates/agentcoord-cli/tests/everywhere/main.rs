//! Tests that run on every platform, without Redis. `cargo xtask windows` runs these tests for Windows.
#![allow(clippy::unwrap_used)]

mod commands;
mod repository;
#[cfg(windows)]
mod windows;
mod with_tools;

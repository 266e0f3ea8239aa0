//! `macos`: checks the macOS build from Linux.

use anyhow::Result;

use crate::{command, lint, setup};

const TARGET: &str = "aarch64-apple-darwin";

pub(crate) fn run() -> Result<()> {
    test()?;
    prepare()?;
    check()
}

/// Tests the SQLite backend with the macOS code for watching files and processes.
pub(crate) fn test() -> Result<()> {
    // This slow test compares the stored data, which doesn't depend on that code.
    let long = "sqlite_matches_the_in_memory_backend";
    let packages = [
        "test",
        "-p",
        "agentcoord-system",
        "-p",
        "agentcoord-fs",
        "--features",
        "portable",
    ];
    command::run(&mut command::cargo(&[&packages[..], &["--", "--skip", long]].concat()))
}

/// Installs Rust's standard library for macOS if it is missing.
pub(crate) fn prepare() -> Result<()> {
    setup::rust_target(TARGET)
}

/// Compiles the workspace and its tests for macOS, without linking them.
pub(crate) fn check() -> Result<()> {
    lint::clippy_for(TARGET, &["--all-targets"])?;
    lint::clippy_for(TARGET, &["--test", "*"])
}

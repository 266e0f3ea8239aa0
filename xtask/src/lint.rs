//! Runs rustfmt and clippy.

use std::process::Command;

use anyhow::Result;

use crate::{command, setup};

pub(crate) fn format() -> Result<()> {
    setup::rust_component("rustfmt", "rustfmt")?;
    command::run(&mut command::cargo(&["fmt", "--all", "--check"]))
}

pub(crate) fn clippy() -> Result<()> {
    command::run(&mut clippy_command(&["--workspace", "--all-targets"])?)?;
    // `--all-targets` leaves out the test targets that `cargo test` doesn't run by default.
    command::run(&mut clippy_command(&["--workspace", "--test", "*"])?)?;
    // The workspace turns on the library's `internal` feature, but users build it without.
    command::run(&mut clippy_command(&["--package", "agentcoord", "--lib"])?)
}

/// Lints the CLI without its optional features. Its dependencies have other features then, so they're checked again.
pub(crate) fn clippy_without_features() -> Result<()> {
    let arguments = ["--package", "agentcoord-cli", "--no-default-features"];
    command::run(&mut clippy_command(&arguments)?)
}

/// Returns a clippy command that fails on any warning.
fn clippy_command(arguments: &[&str]) -> Result<Command> {
    setup::rust_component("clippy", "cargo-clippy")?;
    let mut clippy = command::cargo(&["clippy"]);
    clippy.args(arguments).args(["--", "-D", "warnings"]);
    Ok(clippy)
}

/// Runs clippy on the workspace for another platform, which needs neither a linker nor a C compiler for it.
pub(crate) fn clippy_for(target: &str, arguments: &[&str]) -> Result<()> {
    let mut clippy = clippy_command(&[&["--workspace", "--target", target], arguments].concat())?;
    // Compiled C code is only needed for linking, so `true` stands in for the compiler and the archiver.
    for tool in ["CC", "AR"] {
        clippy.env(format!("{tool}_{}", target.replace('-', "_")), "true");
    }
    command::run(clippy.env("SDKROOT", "/"))
}

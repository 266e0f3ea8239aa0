//! `msrv`: checks that the workspace compiles with the oldest Rust that it supports.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::{command, setup};

/// The workspace's `rust-version`.
const VERSION: &str = env!("CARGO_PKG_RUST_VERSION");

/// Installs that version, unless it's there already. Prefers micromamba, which leaves the user's toolchains alone.
pub(crate) fn prepare() -> Result<()> {
    if find_rustc().is_ok() {
        return Ok(());
    }

    if command::installed("micromamba") {
        return setup::install_with_micromamba(&find_prefix()?, &format!("rust={VERSION}"));
    }
    command::run(Command::new("rustup").args(["toolchain", "install", "--profile=minimal", VERSION]))
        .with_context(|| format!("installing Rust {VERSION} requires rustup or micromamba"))
}

pub(crate) fn check() -> Result<()> {
    let rustc = find_rustc()?;
    command::run(Command::new(&rustc).arg("--version"))?;

    let mut check = command::here(rustc.with_file_name("cargo"));
    check.args(["check", "--locked", "--workspace", "--all-targets"]);
    check.arg("--target-dir").arg(command::target_dir()?.join("msrv"));
    command::run(check.env("RUSTC", &rustc).env("CARGO_INCREMENTAL", "0"))
}

fn find_rustc() -> Result<PathBuf> {
    let from_micromamba = find_prefix()?.join("bin/rustc");
    if from_micromamba.is_file() {
        return Ok(from_micromamba);
    }

    let mut which = Command::new("rustup");
    which.args(["which", "--toolchain", VERSION, "rustc"]);
    let path = command::output(which.env("RUSTUP_AUTO_INSTALL", "0"))?;
    Ok(PathBuf::from(path.trim()))
}

/// Returns the directory that micromamba installs into.
fn find_prefix() -> Result<PathBuf> {
    Ok(command::target_dir()?.join(format!("tools/rust-{VERSION}")))
}

//! `old-git`: tests the hooks with the oldest git that they support.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{command, prerequisites, setup, test};

/// Ubuntu 22.04 has this version.
const VERSION: &str = "2.34";

/// Installs that version, unless an earlier run has.
pub(crate) fn prepare() -> Result<()> {
    prerequisites::provide()?;

    let prefix = find_prefix()?;
    if prefix.join("bin/git").is_file() {
        return Ok(());
    }
    setup::install_with_micromamba(&prefix, &format!("git={VERSION}"))
        .with_context(|| format!("installing git {VERSION} requires micromamba"))
}

pub(crate) fn test() -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::iter::once(find_prefix()?.join("bin")).chain(std::env::split_paths(&path));
    let path = std::env::join_paths(directories)?;

    let version = command::output(Command::new("git").arg("--version").env("PATH", &path))?;
    ensure!(version.contains(VERSION), "expected git {VERSION}, but found {version}");
    test::hooks_with_path(path)
}

/// Returns the directory that micromamba installs into.
fn find_prefix() -> Result<PathBuf> {
    Ok(command::target_dir()?.join(format!("tools/git-{VERSION}")))
}

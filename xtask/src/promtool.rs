//! `promtool`: checks the dashboard's metrics with Prometheus's own linter.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::{command, servers};

const PROGRAM: &str = "promtool";
/// Where the program is, once its package has been unpacked.
const BIN: &str = "root/usr/bin";

/// Unpacks Debian's `promtool`, unless there's one on the `PATH` or from an earlier run.
pub(crate) fn prepare() -> Result<()> {
    let directory = find_directory()?;
    if command::installed(PROGRAM) || directory.join(BIN).join(PROGRAM).exists() {
        return Ok(());
    }

    servers::fetch(&directory, &[PROGRAM]).context("the test needs Prometheus's promtool on the PATH")
}

pub(crate) fn test() -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain([find_directory()?.join(BIN)]);

    let mut test = command::cargo(&["test", "--workspace", "--test", "promtool"]);
    command::run(test.env("PATH", std::env::join_paths(directories)?))
}

fn find_directory() -> Result<PathBuf> {
    Ok(command::target_dir()?.join("tools/promtool"))
}

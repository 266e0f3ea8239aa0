//! `github`: tests `land --pr` with the real `gh` against a mock GitHub.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::{command, scratch, setup};

/// The oldest `gh` that the tests have passed with, which is Debian 12's.
const MIN_VERSION: (u32, u32) = (2, 23);

/// Installs `gh`, unless a recent enough one is on the `PATH` or was installed by an earlier run.
pub(crate) fn prepare() -> Result<()> {
    ensure!(cfg!(unix), "the `land --pr` tests only run on Unix");

    let prefix = find_prefix()?;
    let has_gh = || is_recent(Path::new("gh")) || is_recent(&prefix.join("bin/gh"));
    if has_gh() {
        return Ok(());
    }

    let (major, minor) = MIN_VERSION;
    let advice = format!("the tests need GitHub's gh, version {major}.{minor} or newer, on the PATH");
    install_gh(&prefix).with_context(|| advice.clone())?;
    ensure!(has_gh(), "{advice}; the packaged one is too old");
    Ok(())
}

pub(crate) fn test() -> Result<()> {
    let mut test = command::cargo(&["test", "--workspace", "--test", "github"]);

    if !is_recent(Path::new("gh")) {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let directories = std::iter::once(find_prefix()?.join("bin")).chain(std::env::split_paths(&path));
        test.env("PATH", std::env::join_paths(directories)?);
    }
    command::run(test.envs(scratch::in_memory()))
}

/// Prefers micromamba, which needs no root and has a newer version than most distributions.
fn install_gh(prefix: &Path) -> Result<()> {
    if !command::installed("micromamba") {
        return setup::install("gh", |_| &["gh"]);
    }

    setup::install_with_micromamba(prefix, "gh")
}

/// Returns the directory that micromamba installs into.
fn find_prefix() -> Result<PathBuf> {
    Ok(command::target_dir()?.join("tools/gh"))
}

fn is_recent(gh: &Path) -> bool {
    let mut version = Command::new(gh);
    version
        .arg("--version")
        .env("GH_NO_UPDATE_NOTIFIER", "1")
        .env("GH_TELEMETRY", "false");
    command::output(&mut version).is_ok_and(|output| parse_version(&output) >= Some(MIN_VERSION))
}

fn parse_version(output: &str) -> Option<(u32, u32)> {
    let mut numbers = output.strip_prefix("gh version ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        assert_eq!(
            parse_version("gh version 2.23.0 (2023-02-27 Debian 2.23.0+dfsg1-1)"),
            Some(MIN_VERSION)
        );
        assert!(parse_version("gh version 2.102.0") > Some(MIN_VERSION));
        assert!(parse_version("gh version 2.4.0+dfsg1") < Some(MIN_VERSION));
        assert_eq!(parse_version("something else"), None);
    }
}

//! Runs git for the measurements that need a repository.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use crate::Outcome;

/// Runs git in a directory, and returns its output.
pub(crate) fn git(dir: &Path, arguments: &[&str]) -> Outcome<String> {
    let output = command_with_author("git", dir).args(arguments).output()?;
    if !output.status.success() {
        return Err(format!(
            "git {}: {}",
            arguments[0],
            String::from_utf8_lossy(&output.stderr).trim()
        )
        .into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Builds a command that runs in a repository, with the author that commits need.
pub(crate) fn command_with_author(program: impl AsRef<OsStr>, dir: &Path) -> Command {
    let mut command = Command::new(program);
    for side in ["AUTHOR", "COMMITTER"] {
        command
            .env(format!("GIT_{side}_NAME"), "Bench")
            .env(format!("GIT_{side}_EMAIL"), "bench@localhost");
    }
    command.current_dir(dir);
    command
}

//! Runs git for the measurements that need a repository.

use std::path::Path;
use std::process::Command;

use crate::Outcome;

/// Runs git in a directory, and returns its output.
pub(crate) fn git(dir: &Path, arguments: &[&str]) -> Outcome<String> {
    let output = Command::new("git").arg("-C").arg(dir).args(arguments).output()?;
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

//! Landing through pull requests, where the server refuses a push to the main branch. The program `gh` merges them.

use std::process::{Command, Stdio};

use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;

/// Pushes a branch, opens its pull request for `target` if there is none, and merges exactly `tip`, which has passed the
/// check.
///
/// # Errors
/// `GIT` when the remote refuses the branch; `REFUSED` with the message of `gh`.
pub(super) fn merge(checkout: &Checkout, remote: &str, target: &str, branch: &str, tip: &str) -> Result<(), CliError> {
    let refs = format!("{tip}:refs/heads/{branch}");
    // The commits are new, so an older state of the branch on the server is replaced.
    checkout.git.with_remote(&["push", "--quiet", "--force", remote, &refs])?;
    if gh(checkout, &["pr", "view", branch, "--json", "number"]).is_err() {
        gh(checkout, &["pr", "create", "--fill", "--head", branch, "--base", target])?;
    }
    // Another push to the branch since then has not passed the check, so `gh` refuses it.
    gh(checkout, &["pr", "merge", branch, "--merge", "--match-head-commit", tip])
}

fn gh(checkout: &Checkout, words: &[&str]) -> Result<(), CliError> {
    let refuse = |why: String| CliError::new(Exit::Refused, "REFUSED", format!("gh {}: {why}", words[..2].join(" ")));
    let mut command = Command::new("gh");
    command.args(words).current_dir(&checkout.root).env("GH_PROMPT_DISABLED", "1").stdin(Stdio::null());
    let output = command.output().map_err(|cause| refuse(format!("{cause}; install it from cli.github.com")))?;
    if output.status.success() {
        return Ok(());
    }
    Err(refuse(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

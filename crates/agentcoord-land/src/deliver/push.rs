//! Pushes a commit that has passed the check.

use std::time::Duration;

use agentcoord_git::{CommitId, Git, GitError, Interrupt, branch_ref};

use crate::error::{LandError, Result};
use crate::target::Target;

/// The limit for finding out what became of a push. That has to happen even after a cancel.
pub(crate) const INQUIRY_LIMIT: Duration = Duration::from_secs(30);

/// Moves the target on the remote from one commit to a descendant. Returns false if someone else moved it first.
pub(crate) fn push(
    git: &Git,
    target: &Target,
    remote: &str,
    [from, to]: [&CommitId; 2],
    interrupt: &Interrupt,
) -> Result<bool> {
    let Err(error) = push_branch(git, remote, &target.branch, Some(from), to, interrupt) else {
        return Ok(true);
    };

    // The server may have taken the commit even though we never heard back.
    if let Err(inquiry) = target.fetch(git, &Interrupt::after(INQUIRY_LIMIT)) {
        tracing::info!("the push failed: {error}");
        return Err(LandError::PushUnconfirmed {
            remote: remote.to_owned(),
            source: Box::new(inquiry),
        });
    }

    let now = git.resolve(&target.tracking_ref(remote))?;
    if now == *from {
        Err(error)
    } else {
        Ok(git.is_ancestor(to, &now)?)
    }
}

/// Sets a branch on the remote, provided it's at `expected`. The user's `pre-push` hook runs, since LFS uploads there.
pub fn push_branch(
    git: &Git,
    remote: &str,
    branch: &str,
    expected: Option<&CommitId>,
    commit: &CommitId,
    interrupt: &Interrupt,
) -> Result<()> {
    let name = branch_ref(branch);
    let lease = format!("--force-with-lease={name}:{}", expected.map_or("", CommitId::as_str));
    let options = [
        "push",
        "--quiet",
        "--no-follow-tags",
        "--no-force-if-includes",
        "--recurse-submodules=no",
        &lease,
        "--",
        remote,
    ];

    tracing::info!("pushing {} to {branch} on {remote}", commit.short());
    match git
        .command(options)
        .arg(format!("{commit}:{name}"))
        .supervised(interrupt)
        .run()
    {
        Ok(_) => Ok(()),
        Err(GitError::Failed { message, .. }) => Err(LandError::PushRejected {
            branch: branch.to_owned(),
            remote: remote.to_owned(),
            message,
        }),
        Err(error) => Err(error.into()),
    }
}

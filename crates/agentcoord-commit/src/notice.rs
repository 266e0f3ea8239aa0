//! Things that the agent should hear about during a commit or a check.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_check::CheckFailure;
use agentcoord_git::{GitError, RepoPath};

use crate::error::list_paths;

/// Something that the agent should hear about.
#[derive(Debug)]
pub enum Notice {
    /// The scratch worktree has extra files or lacks some, which may explain a result.
    ScratchWorktree(String),
    /// The check or its setup failed, and its output is in this file.
    FailureLogged(PathBuf),
    /// The setup command failed, so the check didn't run.
    SetupFailed(CheckFailure),
    /// The check or its setup was stopped at this time limit.
    TimedOut(Duration),
    /// Git's hooks changed these files, but the checkout's copies have been edited since, so they were left alone.
    HookChangesSkipped(Vec<RepoPath>),
    /// The changes made by git's hooks couldn't be brought into the checkout.
    HookChangesFailed(GitError),
    /// The index couldn't be reset after an attempt to commit, so the agent's files may still be staged.
    StillStaged(GitError),
    /// The commit is on this ref, but the checkout switched to another branch while git's hooks ran.
    BranchSwitched(String),
    /// Git's hooks changed a commit that had passed the check. It then failed, and was undone.
    CommitUndone,
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ScratchWorktree(text) => f.write_str(text),
            Self::FailureLogged(log) => write!(f, "full output: {}", log.display()),
            Self::SetupFailed(failure) => write!(f, "the setup command failed ({failure}), so the check didn't run"),
            Self::TimedOut(limit) => {
                let failure = CheckFailure::TimedOut(*limit);
                write!(f, "the check {failure}, the limit set by `{LAND_TIMEOUT}`")
            }
            Self::HookChangesSkipped(files) => write!(
                f,
                "git's hooks changed {}, but not in this checkout, where it has been edited since",
                list_paths(files)
            ),
            Self::HookChangesFailed(error) => {
                write!(f, "this checkout may be missing changes from git's hooks: {error}")
            }
            Self::StillStaged(error) => write!(f, "your files may still be staged: {error}"),
            Self::BranchSwitched(branch) => {
                write!(
                    f,
                    "this checkout switched away from {branch} while git's hooks were running; your commit is on that \
                     branch"
                )
            }
            Self::CommitUndone => f.write_str(
                "git's hooks changed the commit, and it then failed the check, so it was undone; the hooks' changes \
                 are still in your files",
            ),
        }
    }
}

/// Receives notices as they come up.
pub trait Reporter {
    /// Passes a notice on to the agent.
    fn report(&self, notice: &Notice);
}

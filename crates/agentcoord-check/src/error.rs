//! Why a check couldn't run.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::StateFileError;
use agentcoord_git::{GitError, RepoPath};
use agentcoord_util::text::summarize_paths;

/// The result of preparing or running a check.
pub type Result<T, E = CheckError> = std::result::Result<T, E>;

/// Why a check couldn't run. A check that fails is a [`Verdict`](crate::Verdict), not an error.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum CheckError {
    #[error(transparent)]
    Git(#[from] GitError),

    #[error(transparent)]
    StateFile(#[from] StateFileError),

    #[error("the check was cancelled")]
    Cancelled,

    #[error("submodule {path} is at {commit}, which isn't on its remote; push that commit first")]
    UnpublishedSubmodule { path: RepoPath, commit: String },

    #[error("{path} can't be copied for the check, because {reason}")]
    NeedsSetup {
        path: RepoPath,
        reason: &'static str,
        root: PathBuf,
    },

    #[error(
        "the check didn't run, because no checkout has installed the dependencies in {}. To install them for each \
         check, {advice}. Or reinstall {path} from scratch, on a branch that's up to date, and land again",
        summarize_paths(manifests)
    )]
    WrongDependencies {
        path: RepoPath,
        manifests: Vec<RepoPath>,
        advice: String,
    },
}

impl CheckError {
    /// Returns whether this only means that the caller cancelled.
    pub fn is_cancellation(&self) -> bool {
        matches!(self, Self::Cancelled | Self::Git(GitError::Interrupted { .. }))
    }

    /// Returns a function for `map_err` that says what was being done to which file.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| GitError::io(action, path)(source).into()
    }
}

//! Why files couldn't be saved or restored.

use std::io;
use std::path::{Path, PathBuf};

use agentcoord_git::{GitError, RepoPath};

pub(crate) type Result<T, E = SnapshotError> = std::result::Result<T, E>;

/// Why files couldn't be saved or restored.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum SnapshotError {
    #[error("could not {action} {}: {source}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },

    #[error(transparent)]
    Git(#[from] GitError),

    #[error("another process has been using the snapshots for too long")]
    Busy,

    #[error("the saved copy in {} is damaged", .0.display())]
    Damaged(PathBuf),

    #[error("{0} has just been changed by something else")]
    ChangedMeanwhile(RepoPath),

    #[error("{0} is ignored and has changed since; move it aside, or pass --overwrite")]
    IgnoredConflict(RepoPath),

    #[error("no saved work has the ID `{0}`")]
    NoSuchChange(String),

    #[error("{id} has nothing at {path}")]
    NoSuchFile { id: String, path: RepoPath },
}

impl SnapshotError {
    /// Returns a function for `map_err` that says what was being done to which file.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }
}

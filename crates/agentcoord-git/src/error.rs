//! Why a call to git failed.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

/// The result of a call to git.
pub type Result<T, E = GitError> = std::result::Result<T, E>;

/// Why a call to git failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum GitError {
    #[error("this needs {program}, which isn't on the PATH; install it")]
    NotInstalled { program: &'static str },

    #[error("{command} failed ({status}): {message}")]
    Failed {
        command: String,
        status: ExitStatus,
        message: String,
    },

    #[error("git is blocked by the lock file {}; another git process is running or has crashed", .0.display())]
    Locked(PathBuf),

    #[error("{command} didn't finish within {limit:?}")]
    TimedOut { command: String, limit: Duration },

    #[error("{command} was cancelled")]
    Interrupted { command: String },

    #[error("unexpected output from git: {0:?}")]
    UnexpectedOutput(String),

    #[error("could not {action} {}: {source}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

impl GitError {
    /// Returns a function for `map_err` that says what was being done to which file.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io {
            action,
            path: path.to_owned(),
            source,
        }
    }

    pub(crate) fn unexpected(output: &[u8]) -> Self {
        Self::UnexpectedOutput(String::from_utf8_lossy(output).chars().take(200).collect())
    }
}

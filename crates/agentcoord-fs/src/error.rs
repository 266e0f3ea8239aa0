//! Faults of the file engine, and their conversion into public errors.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agentcoord_core::Error;
use agentcoord_core::ids::RequestNo;
use rusqlite::ErrorCode;
use rusqlite::ffi::SQLITE_IOERR_SHMSIZE;

/// A fault of the file engine. Cheap to clone, because one failed commit answers a whole batch.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("cannot {doing}")]
    Sqlite {
        doing: &'static str,
        source: Arc<rusqlite::Error>,
    },
    #[error("cannot {doing} {}", path.display())]
    Io {
        doing: &'static str,
        path: PathBuf,
        source: Arc<io::Error>,
    },
    #[error(
        "{what} has been busy for {} s{}; if it hangs, end it and try again", waited.as_secs(),
        pid.map(|p| format!(": process {p} is using it")).unwrap_or_default()
    )]
    Stuck {
        what: &'static str,
        pid: Option<u32>,
        waited: std::time::Duration,
    },
    #[error("the state directory {} was removed or replaced while this process used it; start again", path.display())]
    Removed { path: PathBuf },
    #[error(
        "{} is a symbolic link, which a state directory must not contain; remove it, or use another state \
         directory", path.display()
    )]
    Link { path: PathBuf },
    #[error(
        "other users own {0} or can write to it, so its data is not trusted; change its owner and mode (chown, chmod \
         go-w), use another state directory, or accept it: git config --global --add safe.directory {0}", path.display()
    )]
    Shared { path: PathBuf },
    #[error("this namespace has no engine yet")]
    NoMode,
    #[error("{reason}")]
    NotCommitted { reason: String },
}

/// The cause of an error when the disk has no space left.
#[derive(Debug, thiserror::Error)]
#[error("the disk is full")]
struct DiskFull;

/// Returns whether an operation failed because the disk of the state directory is full. Another try does not help then,
/// until there is space. Reads go on working.
#[must_use]
pub fn is_disk_full(error: &Error) -> bool {
    matches!(error, Error::Unavailable { source: Some(source), .. } if source.is::<DiskFull>())
}

/// Returns a function that adds the place of the full disk to an error.
pub(crate) fn on_disk_of(directory: &Path) -> impl Fn(Error) -> Error {
    move |error| match error {
        Error::Unavailable { reason, source } if source.as_ref().is_some_and(|cause| cause.is::<DiskFull>()) => {
            Error::Unavailable {
                reason: format!("{reason}; free some space for {}", directory.display()),
                source,
            }
        }
        error => error,
    }
}

impl Fault {
    pub(crate) fn sqlite(doing: &'static str) -> impl FnOnce(rusqlite::Error) -> Self {
        move |e| Self::Sqlite {
            doing,
            source: Arc::new(e),
        }
    }

    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |e| Self::Io {
            doing,
            path,
            source: Arc::new(e),
        }
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        match self {
            // SQLite reports a full disk as an I/O error when it makes the index of the write-ahead log.
            Self::Sqlite { source, .. } => {
                source.sqlite_error_code() == Some(ErrorCode::DiskFull)
                    || source
                        .sqlite_error()
                        .is_some_and(|error| error.extended_code == SQLITE_IOERR_SHMSIZE)
            }
            Self::Io { source, .. } => matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded),
            _ => false,
        }
    }

    /// Returns the error for a request when its commit failed. After an I/O error the outcome is unknown: the data may
    /// have reached the disk or not.
    pub(crate) fn at_commit(self, request: RequestNo) -> Error {
        match &self {
            Self::Sqlite { source, .. } if source.sqlite_error_code() == Some(ErrorCode::SystemIoFailure) => {
                Error::OutcomeUnknown {
                    request,
                    source: Some(Box::new(self)),
                }
            }
            _ => self.into(),
        }
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        let reason = fault.to_string();
        let unavailable = |reason: String, fault: Fault| Error::Unavailable {
            reason,
            source: Some(Box::new(fault)),
        };
        if fault.is_disk_full() {
            return Error::Unavailable {
                reason: format!("{reason}: {DiskFull}"),
                source: Some(Box::new(DiskFull)),
            };
        }
        match &fault {
            Fault::Sqlite { source, .. } => match source.sqlite_error_code() {
                Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Error::corrupt("database", fault),
                code => match code.and_then(hint) {
                    Some(hint) => unavailable(format!("{reason}: {hint}"), fault),
                    None => Error::backend(reason, fault),
                },
            },
            Fault::Io { source, .. } => unavailable(format!("{reason}: {source}"), fault),
            Fault::Link { .. } | Fault::Shared { .. } => Error::Refused {
                policy: "state_directory",
                reason,
            },
            Fault::Stuck { .. } | Fault::Removed { .. } | Fault::NoMode | Fault::NotCommitted { .. } => {
                unavailable(reason, fault)
            }
        }
    }
}

/// Returns the cause of a failure that is no fault of the program.
fn hint(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked => "the database is locked by another program",
        ErrorCode::ReadOnly => "the database is read-only",
        ErrorCode::PermissionDenied | ErrorCode::AuthorizationForStatementDenied => "permission denied",
        ErrorCode::CannotOpen => "the database file cannot be opened",
        ErrorCode::SystemIoFailure => "an I/O error",
        ErrorCode::OutOfMemory => "out of memory",
        ErrorCode::FileLockingProtocolFailed => "file locks do not work on this file system",
        _ => return None,
    })
}

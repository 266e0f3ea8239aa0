//! The SQLite backend's internal errors, and their conversion to public ones.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agentcoord_core::Error;
use agentcoord_core::ids::RequestNo;
use rusqlite::ErrorCode;
use rusqlite::ffi::{self, SQLITE_IOERR_SHMSIZE, SQLITE_IOERR_VNODE};

/// An internal error. It's cheap to clone, because a failed commit is reported to every request in its batch.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("could not {action}")]
    Sqlite {
        action: &'static str,
        source: Arc<rusqlite::Error>,
    },
    #[error("could not {action} {}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: Arc<io::Error>,
    },
    #[error(
        "{resource} has been busy for {}s{}; if it's suspended, as after Ctrl-Z, resume it with `fg` or \
         `kill -CONT {}`, and only kill it if it's stuck",
        waited.as_secs(),
        pid.map_or_else(|| ": another process is using it".to_owned(), |p| format!(": process {p} is using it")),
        pid.map_or_else(|| "PID".to_owned(), |p| p.to_string())
    )]
    Stuck {
        resource: &'static str,
        pid: Option<u32>,
        waited: std::time::Duration,
    },
    #[error(
        "the state directory {} was removed or replaced while this process was using it; restart the process",
        path.display()
    )]
    Removed { path: PathBuf },
    #[error(
        "{} was removed or replaced while this process was using it; restart the process",
        path.display()
    )]
    LogRemoved { path: PathBuf },
    #[error(
        "{} is a symbolic link, which isn't allowed in a state directory; remove it, or use another state \
         directory", path.display()
    )]
    Link { path: PathBuf },
    #[error(
        "{0} is owned or writable by other users, so its data isn't trusted; fix its owner and permissions (chown, \
         chmod go-w), use another state directory, or trust it with: git config --global --add safe.directory {0}",
        path.display()
    )]
    Shared { path: PathBuf },
    #[error("no backend has been chosen for this namespace yet")]
    NoMode,
    #[error("{reason}")]
    NotCommitted { reason: String },
}

/// The source of an error that was caused by a full disk.
#[derive(Debug, thiserror::Error)]
#[error("the disk is full")]
struct DiskFull;

/// Returns whether an operation failed because the state directory's disk is full. Retrying won't help until space is
/// freed, but reads keep working.
#[must_use]
pub fn is_disk_full(error: &Error) -> bool {
    matches!(error, Error::Unavailable { source: Some(source), .. } if source.is::<DiskFull>())
}

/// Returns a function that adds the affected directory to a "disk is full" error.
pub(crate) fn add_disk_hint(directory: &Path) -> impl Fn(Error) -> Error {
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
    pub(crate) fn sqlite(action: &'static str) -> impl FnOnce(rusqlite::Error) -> Self {
        move |e| Self::Sqlite {
            action,
            source: Arc::new(e),
        }
    }

    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |e| Self::Io {
            action,
            path,
            source: Arc::new(e),
        }
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        match self {
            // If the disk fills up while SQLite creates the write-ahead log's index, it reports an I/O error.
            Self::Sqlite { source, .. } => source.sqlite_error().is_some_and(|error| {
                error.code == ErrorCode::DiskFull || *error == ffi::Error::new(SQLITE_IOERR_SHMSIZE)
            }),
            Self::Io { source, .. } => matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded),
            _ => false,
        }
    }

    /// Returns the error for a request whose commit failed. After an I/O error the outcome is unknown, because the data
    /// may or may not have reached the disk.
    pub(crate) fn into_commit_error(self, request: RequestNo) -> Error {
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
        if fault.is_disk_full() {
            return Error::Unavailable {
                reason: format!("{reason}: {DiskFull}"),
                source: Some(Box::new(DiskFull)),
            };
        }

        let unavailable = |reason: String, fault: Fault| Error::Unavailable {
            reason,
            source: Some(Box::new(fault)),
        };
        match &fault {
            Fault::Sqlite { source, .. } => match source.sqlite_error_code() {
                Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Error::corrupt("database", fault),
                _ => match source.sqlite_error().and_then(hint) {
                    Some(hint) => unavailable(format!("{reason}: {hint}"), fault),
                    None => Error::backend(reason, fault),
                },
            },
            Fault::Io { source, .. } => unavailable(format!("{reason}: {source}"), fault),
            Fault::Link { .. } | Fault::Shared { .. } => Error::Refused {
                policy: "state_directory",
                reason,
            },
            // Waiting wouldn't help, because this process will never see the new files.
            Fault::Removed { .. } | Fault::LogRemoved { .. } => Error::backend(reason, fault),
            Fault::Stuck { .. } | Fault::NoMode | Fault::NotCommitted { .. } => unavailable(reason, fault),
        }
    }
}

/// Explains a failure that's caused by the environment rather than by a bug.
fn hint(error: &ffi::Error) -> Option<&'static str> {
    Some(match error.code {
        _ if *error == ffi::Error::new(SQLITE_IOERR_VNODE) => {
            "its -wal or -shm file was deleted while another process was using it; stop the agents that were running then"
        }
        ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked => "the database is locked by another program",
        ErrorCode::ReadOnly => "the database is read-only",
        ErrorCode::PermissionDenied | ErrorCode::AuthorizationForStatementDenied => "permission denied",
        ErrorCode::CannotOpen => {
            "the database file is missing or inaccessible, or this process has too many open files"
        }
        ErrorCode::SystemIoFailure => "I/O error",
        ErrorCode::OutOfMemory => "out of memory",
        ErrorCode::FileLockingProtocolFailed => "file locking doesn't work on this file system",
        _ => return None,
    })
}

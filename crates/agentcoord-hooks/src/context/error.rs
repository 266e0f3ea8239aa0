//! Why a hook couldn't do its job.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use agentcoord::Error;
use agentcoord::core::formats::{CONVERSION_DEFERRED, EARLIER_PROCESSES, EARLIER_SCHEMA};
use agentcoord::core::lock::Acquire;
use agentcoord::settings::SettingsError;
use agentcoord_build_queue::BuildQueueError;
use agentcoord_caller::CallerError;
use agentcoord_git::GitError;
use agentcoord_land::LandError;

pub(crate) type Result<T, E = HookError> = std::result::Result<T, E>;

/// Why a hook couldn't do its job.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum HookError {
    #[error("an edit listed its files in a format that this version doesn't recognize, so they aren't locked")]
    UnknownFiles,

    #[error("the backend didn't respond within {} s", .0.as_secs())]
    TimedOut(Duration),

    #[error("unexpected outcome for a lock request that doesn't wait: {0:?}")]
    UnexpectedLockOutcome(Box<Acquire>),

    #[error("could not start the async runtime: {0}")]
    Runtime(io::Error),

    /// [`HookOptions::watch_for_cancellation`](crate::HookOptions::watch_for_cancellation) failed.
    #[error(transparent)]
    Cancellation(io::Error),

    #[error(transparent)]
    Settings(#[from] SettingsError),

    #[error(transparent)]
    Caller(CallerError),

    #[error(transparent)]
    Backend(#[from] Error),

    #[error(transparent)]
    Git(#[from] GitError),

    #[error(transparent)]
    Land(#[from] LandError),

    #[error(transparent)]
    BuildQueue(#[from] BuildQueueError),
}

/// Unwraps nested errors, so that each kind can be matched in one way.
impl From<CallerError> for HookError {
    fn from(error: CallerError) -> Self {
        match error {
            CallerError::Settings(error) => Self::Settings(error),
            CallerError::Backend(error) => Self::Backend(error),
            error => Self::Caller(error),
        }
    }
}

impl HookError {
    /// Whether the backend may be at fault, as opposed to unapproved settings or a tool that we don't understand.
    pub(crate) fn is_outage(&self) -> bool {
        !matches!(self, Self::UnknownFiles | Self::Settings(SettingsError::NotApproved(_)))
    }

    /// Whether the hooks can't work until someone corrects or approves the settings.
    pub(crate) fn is_in_settings(&self) -> bool {
        matches!(
            self,
            Self::Settings(
                SettingsError::InvalidFile { .. }
                    | SettingsError::InvalidValue { .. }
                    | SettingsError::PathOutsideRepository { .. }
                    | SettingsError::NotApproved(_)
            ) | Self::Backend(Error::Refused {
                // The settings contradict the backend that the workspace uses.
                policy: "engine_is_redis" | "other_server",
                ..
            })
        )
    }

    /// Whether the workspace is in an earlier format, and nothing stands in the way of converting it.
    pub(crate) fn needs_conversion(&self) -> bool {
        matches!(
            self,
            Self::Backend(Error::Refused {
                policy: CONVERSION_DEFERRED,
                ..
            })
        )
    }

    /// Formats the error followed by its causes.
    pub(crate) fn full_message(&self) -> String {
        let mut message = self.to_string();

        for cause in std::iter::successors(self.source(), |&cause| cause.source()) {
            // Some errors already quote their cause.
            let cause = cause.to_string();
            if !message.contains(&cause) {
                message = format!("{message}: {cause}");
            }
        }
        message
    }

    /// The code under which a state file records that the model has heard about this kind of error. Released versions
    /// store the same codes.
    pub(crate) fn stored_code(&self) -> &'static str {
        match self {
            Self::UnknownFiles => "UNREADABLE",
            Self::Settings(error) => settings_code(error),
            Self::Caller(error) => caller_code(error),
            Self::Backend(error) => backend_code(error),
            Self::Git(_) | Self::Land(_) => "GIT",
            Self::TimedOut(_)
            | Self::UnexpectedLockOutcome(_)
            | Self::Runtime(_)
            | Self::Cancellation(_)
            | Self::BuildQueue(_) => "FAILED",
        }
    }
}

fn settings_code(error: &SettingsError) -> &'static str {
    match error {
        SettingsError::Directory { .. }
        | SettingsError::InvalidFile { .. }
        | SettingsError::InvalidValue { .. }
        | SettingsError::PathOutsideRepository { .. } => "INVALID",
        SettingsError::NotApproved(_) => "NOT_TRUSTED",
        SettingsError::ApprovalNotStored(_) => "FAILED",
        SettingsError::Workspace(error) => backend_code(error),
    }
}

fn caller_code(error: &CallerError) -> &'static str {
    match error {
        CallerError::NoAgent => "NO_AGENT",
        CallerError::UnknownAgent { .. } => "NOT_FOUND",
        CallerError::SessionEnded(_) | CallerError::OwnerSessionEnded(_) | CallerError::OwnerClaimEnded(_) => "STALE",
        CallerError::NameTaken { .. } => "NAME_TAKEN",
        CallerError::WouldDeadlock { .. } => "DEADLOCK",
        CallerError::InvalidOwner { .. } | CallerError::InvalidLock { .. } | CallerError::InvalidPersonName(_) => {
            "INVALID"
        }
        CallerError::HumansOnly(_) => "HUMANS_ONLY",
        CallerError::NoBackendChosen => "FAILED",
        CallerError::Settings(error) => settings_code(error),
        CallerError::Backend(error) => backend_code(error),
    }
}

fn backend_code(error: &Error) -> &'static str {
    match error {
        Error::NotFound { .. } => "NOT_FOUND",
        Error::Invalid { .. } => "INVALID",
        Error::Ambiguous { .. } => "AMBIGUOUS",
        Error::Held { .. } => "HELD",
        Error::WrongState { .. } => "WRONG_STATE",
        // These ask the user for something different than any other refusal, so the model has to hear about them too.
        Error::Refused {
            policy: EARLIER_PROCESSES | EARLIER_SCHEMA,
            ..
        } => "NOT_CONVERTED",
        Error::Refused { .. } => "REFUSED",
        Error::Stale { .. } => "STALE",
        Error::TooOld { .. } => "TOO_OLD",
        Error::Unavailable { .. } | Error::Fenced { .. } => "UNAVAILABLE",
        Error::OutcomeUnknown { .. } => "OUTCOME_UNKNOWN",
        Error::Corrupt { .. } => "CORRUPT",
        Error::Backend { .. } => "BACKEND",
        _ => "FAILED",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_mentions_each_cause_once() {
        for (reason, expected) in [
            ("cannot write", "backend failure: cannot write: disk full"),
            ("the disk full error", "backend failure: the disk full error"),
        ] {
            let error = HookError::from(CallerError::Backend(Error::backend(reason, "disk full")));

            assert_eq!(error.full_message(), expected);
            assert_eq!(error.stored_code(), "BACKEND");
        }
    }
}

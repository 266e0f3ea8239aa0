//! Why settings can't be used.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use agentcoord_core::Error;

use super::keys::Key;
use super::setting::Origin;

/// The variable that holds an approved digest where no person can run `agentcoord trust`, such as in CI.
pub const TRUST_VARIABLE: &str = "AGENTCOORD_TRUST";

/// Why settings can't be resolved or used.
#[derive(Clone, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum SettingsError {
    #[error("could not use the directory {}: {cause}", path.display())]
    Directory { path: PathBuf, cause: Arc<io::Error> },

    #[error("{}: {problem}", path.display())]
    InvalidFile { path: PathBuf, problem: String },

    #[error(
        "invalid {key} `{}` (set by {origin}): expected {}",
        given.escape_debug(),
        key.kind.describe()
    )]
    InvalidValue { key: Key, given: String, origin: Origin },

    #[error(
        "{}: invalid {key} `{}`: expected {}; to use a path elsewhere, set {}",
        file.display(),
        given.escape_debug(),
        Self::ALLOWED_PATHS,
        key.variable().unwrap_or_default()
    )]
    PathOutsideRepository { file: PathBuf, key: Key, given: String },

    #[error(transparent)]
    NotApproved(NotApproved),

    #[error("could not store the approval: {0}")]
    ApprovalNotStored(Arc<io::Error>),

    /// The workspace, or a file that the settings name, can't be read.
    #[error(transparent)]
    Workspace(Arc<Error>),
}

impl SettingsError {
    /// Describes the paths that a repository's file may name.
    pub const ALLOWED_PATHS: &str = "a path inside the worktree or its git directory";
}

impl From<Error> for SettingsError {
    fn from(error: Error) -> Self {
        Self::Workspace(Arc::new(error))
    }
}

/// Sessions report problems with settings through the library's one error type.
impl From<SettingsError> for Error {
    fn from(error: SettingsError) -> Self {
        match error {
            SettingsError::NotApproved(refusal) => Self::Refused {
                policy: "not_trusted",
                reason: NotApproved {
                    is_agent: true,
                    ..refusal
                }
                .to_string(),
            },
            SettingsError::InvalidValue { key, given, origin } => {
                Self::invalid(key.name, given, format!("{} (set by {origin})", key.kind.describe()))
            }
            SettingsError::PathOutsideRepository { file, key, given } => {
                let allowed = format!("{} (set by {})", SettingsError::ALLOWED_PATHS, file.display());
                Self::invalid(key.name, given, allowed)
            }
            SettingsError::InvalidFile { path, problem } => Self::Invalid {
                field: "settings",
                given: path.display().to_string(),
                allowed: format!("a valid settings file; {problem}"),
            },
            SettingsError::Directory { path, cause } => Self::invalid(
                "dir",
                path.display().to_string(),
                format!("a directory that exists ({cause})"),
            ),
            SettingsError::ApprovalNotStored(cause) => Self::backend("could not store the approval", cause),
            SettingsError::Workspace(shared) => match Arc::try_unwrap(shared) {
                Ok(error) => error,
                // The settings still hold it, which only happens for a key file that can't be read.
                Err(shared) => match &*shared {
                    Self::Invalid { field, given, allowed } => Self::Invalid {
                        field,
                        given: given.clone(),
                        allowed: allowed.clone(),
                    },
                    _ => Self::backend("could not read the settings", shared),
                },
            },
        }
    }
}

/// The repository's file has settings that no person has approved.
#[derive(Clone, Debug, thiserror::Error)]
pub struct NotApproved {
    /// The repository's settings file.
    pub file: PathBuf,
    /// The names of the settings that need approval.
    pub keys: Vec<&'static str>,
    /// Whether [`TRUST_VARIABLE`] is set, but to a different digest.
    pub has_other_digest: bool,
    /// Whether the caller is an agent, which has to ask a person for the approval.
    pub is_agent: bool,
}

impl std::fmt::Display for NotApproved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} sets `{}`, which a person must approve first",
            self.file.display(),
            self.keys.join("`, `")
        )?;
        if self.has_other_digest {
            write!(f, " ({TRUST_VARIABLE} does not match the current values)")?;
        }

        f.write_str("; nothing was changed")?;
        if self.is_agent {
            f.write_str(". Ask a person to run `agentcoord trust`")?;
        }
        Ok(())
    }
}

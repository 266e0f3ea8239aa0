//! A value and where it comes from.

use std::path::{Path, PathBuf};

use agentcoord::core::engine::EngineKind;

use super::backend::is_sqlite;
use super::file::{self, place};
use super::keys::{BACKEND, Key};
use crate::error::CliError;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A flag.
    Flag(&'static str),
    /// A variable of the environment.
    Environment(String),
    /// The repository's file.
    Project(PathBuf),
    /// The user's own file.
    User(PathBuf),
    /// No source sets it.
    Default,
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Flag(name) => f.write_str(name),
            Self::Environment(name) => f.write_str(name),
            Self::Project(file) | Self::User(file) => write!(f, "{}", file.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

/// A value and where it comes from.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    /// The key.
    pub(crate) key: &'static str,
    /// The value, as text; none: not set.
    pub(crate) value: Option<String>,
    /// Where it comes from.
    pub(crate) origin: Origin,
    /// False for a value of the repository's file that no person has approved.
    pub(crate) counts: bool,
}

impl Setting {
    pub(super) fn new(key: &'static str, value: Option<String>, origin: Origin) -> Self {
        Self {
            key,
            value,
            origin,
            counts: true,
        }
    }

    /// Returns the setting of a key when its value is allowed.
    ///
    /// # Errors
    /// `INVALID` with the source of the value.
    pub(super) fn checked(key: &Key, found: Self) -> Result<Self, CliError> {
        if key.name == BACKEND && found.value.as_deref().is_some_and(is_sqlite) {
            return Ok(Self {
                value: Some(EngineKind::Files.word().to_owned()),
                ..found
            });
        }

        let Some(value) = found.value.as_deref().filter(|value| !key.kind.fits(value)) else {
            return Ok(found);
        };
        let (name, given, allowed) = (key.name, value.escape_debug(), key.kind.allowed());
        let message = format!(
            "invalid {name}: `{given}` (allowed: {allowed}); it is set by {}",
            found.origin
        );
        let details = serde_json::json!({"field": name, "given": value, "allowed": allowed});
        Err(CliError::invalid(message).details(details))
    }

    /// Returns the value, if it counts.
    pub(super) fn in_force(&self) -> Option<&str> {
        self.value.as_deref().filter(|_| self.counts)
    }

    /// Returns the value as a path: relative to the base of the file that sets it, else to the working directory.
    pub(super) fn path(&self, cwd: &Path) -> Option<PathBuf> {
        let base = match &self.origin {
            Origin::Project(path) => file::base(path, true),
            Origin::User(path) => file::base(path, false),
            Origin::Flag(_) | Origin::Environment(_) | Origin::Default => cwd,
        };
        self.value.as_deref().map(|value| place(value, base))
    }
}

//! One resolved setting: its value, and where that came from.

use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_util::environment::Environment;

use super::keys::Key;

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A command-line flag, or an argument of a library call.
    Argument(&'static str),
    /// An environment variable.
    Environment(String),
    /// The repository's settings file.
    Repository(PathBuf),
    /// The user's settings file.
    User(PathBuf),
    /// Nothing sets it.
    Default,
}

impl Origin {
    /// The directory that relative paths in a file start from: the one that contains `.agentcoord/`, or the one that
    /// contains the user's file.
    pub(super) fn base_dir(&self) -> Option<&Path> {
        match self {
            Self::Repository(file) => file.ancestors().nth(2),
            Self::User(file) => file.parent(),
            Self::Argument(_) | Self::Environment(_) | Self::Default => None,
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Argument(name) => f.write_str(name),
            Self::Environment(name) => f.write_str(name),
            Self::Repository(file) | Self::User(file) => write!(f, "{}", file.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

/// A setting's value, and where it came from.
#[derive(Clone, Debug)]
pub struct Setting {
    /// Which setting this is.
    pub key: Key,
    /// The value as text, or `None` if nothing sets it.
    pub value: Option<String>,
    /// The source with the highest precedence that sets it.
    pub origin: Origin,
    /// False if the value is from the repository's file and is still waiting for a person's approval.
    pub is_approved: bool,
}

impl Setting {
    pub(super) fn new(key: Key, value: Option<String>, origin: Origin) -> Self {
        Self {
            key,
            value,
            origin,
            is_approved: true,
        }
    }

    /// The value, unless it's still waiting for approval.
    pub(super) fn approved_value(&self) -> Option<&str> {
        if self.is_approved { self.value.as_deref() } else { None }
    }

    /// The value as a path, resolved against the directory of the file that sets it, or against `cwd` if no file does.
    pub(super) fn to_path(&self, cwd: &Path, environment: &Environment) -> Option<PathBuf> {
        let base = self.origin.base_dir().unwrap_or(cwd);
        Some(environment.expand_path(self.value.as_deref()?, base))
    }
}

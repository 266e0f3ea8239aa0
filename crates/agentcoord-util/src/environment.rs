//! Environment variables and the directories derived from them.
//!
//! This is the only library module that reads the process's environment, and only through an [`Environment`] that the
//! caller created for that purpose. Tests pass a fixed one instead.

#![allow(clippy::disallowed_methods, reason = "other modules go through this one")]

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agentcoord_system::machine::HOME;

/// Variables that mark a shell as belonging to an agent: our own, the ones that coding agents set for their commands,
/// and `AI_AGENT`, which several of them share.
///
/// `CLAUDECODE` and other variables that are set in editor terminals aren't listed, because people use those terminals.
/// Some coding agents, such as Aider, don't set a variable at all.
pub const AGENT_MARKERS: &[&str] = &[
    "AGENTCOORD_AGENT",
    "AGENTCOORD_SESSION",
    "AI_AGENT",
    "AMP_CURRENT_THREAD_ID",
    "ANTIGRAVITY_AGENT",
    "AUGMENT_AGENT",
    // Claude Code sets this only for processes started by its tools and hooks.
    "CLAUDE_CODE_CHILD_SESSION",
    "CLINE_ACTIVE",
    // Codex sets the first only in its sandbox, and the second for every command.
    "CODEX_SANDBOX",
    "CODEX_THREAD_ID",
    "COPILOT_AGENT",
    "COPILOT_CLI",
    "CURSOR_AGENT",
    "GEMINI_CLI",
    "GOOSE_TERMINAL",
    "OPENCODE",
];

/// A source of environment variables. The default is an empty one.
#[derive(Clone, Debug)]
pub struct Environment(Source);

#[derive(Clone, Debug)]
enum Source {
    // Not a snapshot, because Windows ignores case when it looks up a name.
    Process,
    Fixed(Arc<BTreeMap<OsString, OsString>>),
}

impl Environment {
    /// The environment of this process.
    #[must_use]
    pub fn process() -> Self {
        Self(Source::Process)
    }

    /// An environment that contains only these variables.
    pub fn fixed<N, V>(variables: impl IntoIterator<Item = (N, V)>) -> Self
    where
        N: Into<OsString>,
        V: Into<OsString>,
    {
        let variables = variables.into_iter().map(|(name, value)| (name.into(), value.into()));
        Self(Source::Fixed(Arc::new(variables.collect())))
    }

    /// Looks up a variable. One that's empty or isn't valid Unicode counts as unset.
    #[must_use]
    pub fn variable(&self, name: &str) -> Option<String> {
        let value = self.raw_variable(name)?.into_string().ok()?;
        Some(value).filter(|value| !value.is_empty())
    }

    fn raw_variable(&self, name: &str) -> Option<OsString> {
        match &self.0 {
            Source::Process => std::env::var_os(name),
            Source::Fixed(variables) => variables.get(OsStr::new(name)).cloned(),
        }
    }

    /// Lists all variables, to pass them on to a child process.
    #[must_use]
    pub fn variables(&self) -> Vec<(OsString, OsString)> {
        match &self.0 {
            Source::Process => std::env::vars_os().collect(),
            Source::Fixed(variables) => BTreeMap::clone(variables).into_iter().collect(),
        }
    }

    /// Whether this is a shell that an agent runs commands in, rather than a person's terminal.
    #[must_use]
    pub fn is_agent_shell(&self) -> bool {
        AGENT_MARKERS.iter().any(|name| self.variable(name).is_some())
    }

    /// The directories on `PATH`.
    #[must_use]
    pub fn search_path(&self) -> Vec<PathBuf> {
        std::env::split_paths(&self.raw_variable("PATH").unwrap_or_default()).collect()
    }

    /// The process's working directory.
    pub fn working_dir(&self) -> io::Result<PathBuf> {
        std::env::current_dir()
    }

    /// The directory for temporary files.
    #[must_use]
    pub fn temp_dir(&self) -> PathBuf {
        std::env::temp_dir()
    }

    /// The user's home directory.
    #[must_use]
    pub fn home(&self) -> Option<PathBuf> {
        self.variable(HOME).map(PathBuf::from)
    }

    /// The user's configuration directory, usually `~/.config`.
    #[must_use]
    pub fn config_home(&self) -> Option<PathBuf> {
        self.xdg_dir("XDG_CONFIG_HOME", ".config")
    }

    /// The user's state directory, usually `~/.local/state`.
    #[must_use]
    pub fn state_home(&self) -> Option<PathBuf> {
        self.xdg_dir("XDG_STATE_HOME", ".local/state")
    }

    /// The XDG specification says to ignore relative paths.
    fn xdg_dir(&self, variable: &str, default_in_home: &str) -> Option<PathBuf> {
        let configured = self.variable(variable).map(PathBuf::from);
        let default = self.home().map(|home| home.join(default_in_home));
        configured.into_iter().chain(default).find(|path| path.is_absolute())
    }

    /// Resolves a path from a settings file against `base`, expanding a leading `~/`.
    #[must_use]
    pub fn expand_path(&self, path: &str, base: &Path) -> PathBuf {
        match path.strip_prefix("~/").zip(self.home()) {
            Some((in_home, home)) => home.join(in_home),
            None => base.join(path),
        }
    }
}

impl Default for Environment {
    fn default() -> Self {
        Self(Source::Fixed(Arc::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_variable_counts_as_unset() {
        assert!(!Environment::fixed([("AI_AGENT", "")]).is_agent_shell());
        assert!(Environment::fixed([("AI_AGENT", "amp")]).is_agent_shell());
    }

    #[test]
    fn relative_xdg_directory_is_ignored() {
        let home = std::env::temp_dir();
        let environment = Environment::fixed([(HOME, home.as_path()), ("XDG_STATE_HOME", Path::new("state"))]);

        assert_eq!(environment.state_home(), Some(home.join(".local/state")));
        assert_eq!(Environment::default().state_home(), None);
    }
}

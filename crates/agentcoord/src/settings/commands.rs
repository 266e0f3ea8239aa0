//! The `check` and `setup` commands, taken from the working copy or from the tree that's about to land.

use std::path::Path;

use super::error::SettingsError;
use super::file::{REPOSITORY_FILE, SettingsFile};
use super::keys::{CHECK, Key, SETUP, SETUP_INPUTS};
use super::resolved::Settings;
use super::trust::Trust;
use crate::paths::workspace::Workspace;

/// A repository's settings file, as of a particular commit.
#[derive(Debug)]
pub struct CommittedSettings {
    file: SettingsFile,
    trust: Trust,
}

impl CommittedSettings {
    /// Parses the file as if it were in the checkout at `root`, and looks up its approvals. Returns `None` if it's
    /// invalid or sets nothing that needs approval, since it then has no commands.
    #[must_use]
    pub fn load(settings: &Settings, root: &Path, contents: Vec<u8>) -> Option<Self> {
        let workspace = Workspace::discover(root, Some(&settings.state_dir)).ok()?;
        let file = SettingsFile::parse(root.join(REPOSITORY_FILE), contents).ok()?;
        let trust = Trust::load(&file, &workspace, settings.environment())?;
        Some(Self { file, trust })
    }

    /// Lists the commands that it sets but nobody has approved.
    #[must_use]
    pub fn unapproved_commands(&self) -> Vec<Key> {
        [CHECK, SETUP]
            .into_iter()
            .filter(|key| self.has_unapproved(*key))
            .collect()
    }

    /// Returns whether it sets `key` to a value that nobody has approved.
    #[must_use]
    pub fn has_unapproved(&self, key: Key) -> bool {
        self.file.value(key).is_some() && !self.trust.covers(key)
    }
}

impl Settings {
    /// Looks up [`CHECK`] or [`SETUP`]. An approved command in `committed` takes the place of the working copy's.
    ///
    /// This fails if the command would come from the working copy, and nobody has approved it.
    pub fn approved_command(
        &self,
        key: Key,
        committed: Option<&CommittedSettings>,
    ) -> Result<Option<String>, SettingsError> {
        if let Some(command) = committed.and_then(|committed| self.committed_command(key, committed)) {
            return Ok(Some(command));
        }

        self.require_approval(|other| other == key)?;
        Ok(self.value(key).map(str::to_owned))
    }

    /// Looks up [`SETUP_INPUTS`]. The list describes one command, so it comes from `committed` if the command does.
    #[must_use]
    pub fn setup_inputs(&self, committed: Option<&CommittedSettings>) -> Vec<String> {
        match committed.filter(|committed| self.committed_command(SETUP, committed).is_some()) {
            Some(committed) => committed.file.list(SETUP_INPUTS),
            None => self.list(SETUP_INPUTS).to_vec(),
        }
    }

    /// Returns the command in `committed`, if it's approved and no environment variable overrides it.
    fn committed_command(&self, key: Key, committed: &CommittedSettings) -> Option<String> {
        if self.is_set_by_variable(key) || !committed.trust.covers(key) {
            return None;
        }
        committed.file.value(key)
    }
}

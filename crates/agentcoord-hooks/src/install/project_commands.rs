//! The project's check and setup, as they're proposed for the repository's settings.

use std::path::Path;

use agentcoord::settings::keys::{CHECK, SETUP, SETUP_INPUTS};
use agentcoord::settings::{Key, Origin, REPOSITORY_FILE, Settings};
use agentcoord_check::{Detected, detect_commands, is_usual_command, is_usual_input};

use super::edit::CommandSetting;
use super::file_change::read_config;

/// A value for `check`, `setup` or `setup_inputs`. The names in a list are separated by spaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProjectCommand {
    pub(super) key: Key,
    pub(super) line: String,
}

impl ProjectCommand {
    fn new(key: Key, line: impl Into<String>) -> Self {
        Self { key, line: line.into() }
    }

    /// Returns whether `init` could have proposed this, for the project as it is now or as it once was. Any other value
    /// was written by a person, and is never removed.
    pub(super) fn is_generated(&self, root: &Path) -> bool {
        let line = &self.line;
        let detect = || detect_commands(root, None);

        match self.key {
            SETUP_INPUTS => line.split(' ').all(is_usual_input),
            SETUP => is_usual_command(line) || detect().setup.is_some_and(|setup| setup.command == *line),
            _ => is_usual_command(line) || detect().check.as_ref() == Some(line),
        }
    }
}

/// Lists the values that add a proposal to the repository's settings.
///
/// It leaves out any that the user has set for themselves, because the repository's value would replace theirs.
pub fn propose_commands(settings: &Settings, proposal: &Detected) -> Vec<ProjectCommand> {
    let mut commands = Vec::new();

    // A setup command is only of use before a check.
    let has_check = proposal.check.is_some() || find_configured(settings, CHECK).is_some();
    if has_check && let Some(setup) = &proposal.setup {
        // Another command may read other files.
        let existing = find_configured(settings, SETUP);
        if !setup.inputs.is_empty() && existing.is_none_or(|existing| existing == setup.command) {
            commands.push(ProjectCommand::new(SETUP_INPUTS, setup.inputs.join(" ")));
        }
        commands.push(ProjectCommand::new(SETUP, &setup.command));
    }
    commands.extend(proposal.check.iter().map(|check| ProjectCommand::new(CHECK, check)));

    commands.retain(|command| !is_set_by_user(settings, command.key));
    commands
}

/// Returns the value of a setting, even if it hasn't been approved yet.
pub fn find_configured(settings: &Settings, key: Key) -> Option<&str> {
    settings.setting(key)?.value.as_deref()
}

fn is_set_by_user(settings: &Settings, key: Key) -> bool {
    let setting = settings.setting(key);
    setting.is_some_and(|setting| matches!(setting.origin, Origin::Environment(_) | Origin::User(_)))
}

/// Lists the settings in the repository that `init` could have added, with their current values.
pub(super) fn find_installed_commands(root: &Path) -> Vec<ProjectCommand> {
    // A missing or invalid file has no settings that we could recognize.
    let text = read_config(&root.join(REPOSITORY_FILE)).unwrap_or_default();
    let settings: toml_edit::DocumentMut = text.parse().unwrap_or_default();
    let find = |key: Key| Some(ProjectCommand::new(key, CommandSetting::read(&settings, key)?));

    [CHECK, SETUP, SETUP_INPUTS].into_iter().filter_map(find).collect()
}

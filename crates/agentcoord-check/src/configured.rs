//! Reads what checks and scratch worktrees need from the user's settings.

use std::path::PathBuf;

use agentcoord::settings::keys::{
    CHECK, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP, WORKTREE_DIR,
};
use agentcoord::settings::{CommittedSettings, Settings, SettingsError};
use agentcoord_system::{machine, programs};
use agentcoord_util::environment::Environment;

use crate::recipe::{Recipe, Setup};
use crate::scratch::ScratchSettings;

impl Recipe {
    /// Reads the project's check and setup, or returns `None` if there's no check.
    ///
    /// They only come from settings that a person has approved, because a command given as an argument would get around
    /// a coding agent's permission rules.
    pub fn from_settings(
        settings: &Settings,
        committed: Option<&CommittedSettings>,
    ) -> Result<Option<Self>, SettingsError> {
        let Some(check) = settings.approved_command(CHECK, committed)? else {
            return Ok(None);
        };
        let setup = settings.approved_command(SETUP, committed)?.map(|command| Setup {
            command,
            inputs: settings.setup_inputs(committed),
        });
        Ok(Some(Self { check, setup }))
    }
}

impl ScratchSettings {
    /// Reads the user's settings for scratch worktrees.
    pub fn from_settings(settings: &Settings) -> Self {
        let environment = settings.environment();
        let parent = settings.path(WORKTREE_DIR).or_else(|| environment.state_home());
        // Abandoned worktrees are deleted from there, so it has to be a directory of our own.
        let preferred_home = parent.map(|home| home.join("agentcoord/worktrees"));
        // A coding agent's sandbox may not let us write to the home directory.
        let fallback_home = environment
            .temp_dir()
            .join(format!("agentcoord-worktrees-{}", machine::user()));

        Self {
            homes: preferred_home.into_iter().chain([fallback_home]).collect(),
            variables: environment.variables().into_iter().collect(),
            cache: settings.list(SCRATCH_CACHE).to_vec(),
            copy: settings.list(SCRATCH_COPY).to_vec(),
            link: settings.list(SCRATCH_LINK).to_vec(),
            skip: settings.list(SCRATCH_SKIP).to_vec(),
            has_lfs_content: settings.value(SCRATCH_LFS) == Some("content"),
        }
    }
}

/// Finds the `sh` that runs checks.
pub fn find_shell(environment: &Environment) -> PathBuf {
    programs::startable("sh", &environment.search_path())
}

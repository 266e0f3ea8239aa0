//! Gives the merge queue the project's settings.

use agentcoord::settings::keys::{
    CHECK, LAND_TIMEOUT, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP,
};
use agentcoord::settings::{CommittedSettings, REPOSITORY_FILE, Settings};
use agentcoord::{CoordinationClient, FileLock};
use agentcoord_git::{Checkout, RepoPath, TreeId};
use agentcoord_land::{Project, Recipe};

use crate::commands::checks::find_recipe;
use crate::commands::locks::run::lock_variables;
use crate::error::CliError;

pub(super) struct ConfiguredProject<'a> {
    pub(super) settings: &'a Settings,
    pub(super) checkout: &'a Checkout,
    pub(super) client: &'a CoordinationClient,
}

impl Project for ConfiguredProject<'_> {
    fn recipe_for(&self, tree: &TreeId) -> Option<Recipe> {
        let committed = read_committed_settings(self.settings, self.checkout, tree.as_str());
        let recipe = committed.and_then(|committed| find_recipe(self.settings, committed.as_ref()));
        recipe
            .inspect_err(|error| tracing::warn!("{}", error.message))
            .ok()
            .flatten()
    }

    fn lock_variables(&self, lock: &FileLock) -> Vec<(String, String)> {
        lock_variables(self.client, lock.number(), lock.token())
    }
}

/// Reads the repository's settings file from a tree, a commit or a branch.
pub(super) fn read_committed_settings(
    settings: &Settings,
    checkout: &Checkout,
    revision: &str,
) -> Result<Option<CommittedSettings>, CliError> {
    let content = checkout.git.read_file(revision, &RepoPath::new(REPOSITORY_FILE))?;
    Ok(content.and_then(|content| CommittedSettings::parse(settings, &checkout.root, content)))
}

/// Describes the settings that a branch is checked and signed with. One worker may land another's branch only if these
/// are the same.
pub(super) fn batch_key(settings: &Settings, checkout: &Checkout) -> Result<String, CliError> {
    let values =
        [CHECK, SETUP, LAND_TIMEOUT, SCRATCH_LFS].map(|key| (settings.value(key), settings.is_set_by_variable(key)));
    let lists = [SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LINK, SCRATCH_SKIP].map(|key| settings.list(key));
    let signing = checkout.git.signing_settings()?;

    Ok(agentcoord::core::op::sha256(
        format!("{values:?} {lists:?} {signing:?}").as_bytes(),
    ))
}

//! Gives the merge queue the project's settings.

use agentcoord::settings::Settings;
use agentcoord::settings::keys::{
    CHECK, LAND_TIMEOUT, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP,
};
use agentcoord::{CoordinationClient, FileLock};
use agentcoord_caller::lock_variables;
use agentcoord_check::Recipe;
use agentcoord_git::{Checkout, TreeId};
use agentcoord_land::{Project, read_settings_in_tree};

use crate::error::CliError;

pub(super) struct ConfiguredProject<'a> {
    pub(super) settings: &'a Settings,
    pub(super) checkout: &'a Checkout,
    pub(super) client: &'a CoordinationClient,
}

impl Project for ConfiguredProject<'_> {
    fn recipe_for(&self, tree: &TreeId) -> Option<Recipe> {
        let committed = read_settings_in_tree(self.settings, self.checkout, tree).map_err(CliError::from);
        let recipe = committed.and_then(|committed| Ok(Recipe::from_settings(self.settings, committed.as_ref())?));
        recipe
            .inspect_err(|error| tracing::warn!("{}", error.message))
            .ok()
            .flatten()
    }

    fn lock_variables(&self, lock: &FileLock) -> Vec<(String, String)> {
        lock_variables(self.client, lock.number(), lock.token())
    }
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

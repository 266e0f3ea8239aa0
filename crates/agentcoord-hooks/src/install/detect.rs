//! Detects what's installed on this machine: coding agents, and `agentcoord` itself.

use std::path::Path;

use agentcoord_system::programs;
use agentcoord_util::environment::Environment;

use crate::integrations::{INSTALL_DIRS, INTEGRATIONS, Integration};

/// Lists the coding agents that are on `PATH`, or have a configuration directory in `root` or the home directory.
pub fn detect_coding_agents(root: &Path, environment: &Environment) -> Vec<&'static Integration> {
    let search_path = environment.search_path();
    let home = environment.home();

    let is_in_use = |integration: &&Integration| {
        let has_binary = |dir: &Path| programs::within(dir, integration.binary).is_some();
        let has_config = |dir: &Path| dir.join(integration.config_dir).is_dir();

        let is_on_path = search_path.iter().any(|dir| has_binary(dir));
        let is_configured = home.as_deref().is_some_and(has_config) || has_config(root);
        tracing::debug!(
            name = integration.name,
            is_on_path,
            is_configured,
            "looked for a coding agent"
        );
        is_on_path || is_configured
    };
    INTEGRATIONS.iter().filter(is_in_use).collect()
}

/// Returns whether `agentcoord` is in one of the directories that hooks look in.
pub(super) fn hooks_can_find_agentcoord(environment: &Environment) -> bool {
    let install_dirs = INSTALL_DIRS
        .iter()
        .map(|dir| environment.expand_path(dir, Path::new("/")));

    environment
        .search_path()
        .into_iter()
        .chain(install_dirs)
        // `npx` only puts these on `PATH` while it's running.
        .filter(|dir| !dir.ends_with("node_modules/.bin"))
        .any(|dir| programs::within(&dir, "agentcoord").is_some())
}

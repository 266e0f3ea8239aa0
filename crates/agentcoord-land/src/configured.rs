//! Reads the repository's settings as they're committed.

use agentcoord::settings::{CommittedSettings, REPOSITORY_FILE, Settings};
use agentcoord_git::{Checkout, RepoPath, TreeId, branch_ref};

use crate::error::Result;

/// Reads the repository's settings file as it is in a tree.
pub fn read_settings_in_tree(
    settings: &Settings,
    checkout: &Checkout,
    tree: &TreeId,
) -> Result<Option<CommittedSettings>> {
    read_settings_at(settings, checkout, tree.as_str())
}

/// Reads the repository's settings file as it's committed on a branch.
pub fn read_settings_on_branch(
    settings: &Settings,
    checkout: &Checkout,
    branch: &str,
) -> Result<Option<CommittedSettings>> {
    read_settings_at(settings, checkout, &branch_ref(branch))
}

fn read_settings_at(settings: &Settings, checkout: &Checkout, revision: &str) -> Result<Option<CommittedSettings>> {
    let content = checkout.git.read_file(revision, &RepoPath::new(REPOSITORY_FILE))?;
    Ok(content.and_then(|content| CommittedSettings::load(settings, &checkout.root, content)))
}

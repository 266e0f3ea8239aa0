//! The commands that check a tree.

use agentcoord_git::TreeId;

use crate::digest::digest;

/// The commands that check a tree. A person has approved both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipe {
    /// Decides whether the tree works.
    pub check: String,
    /// Installs the dependencies first.
    pub setup: Option<String>,
}

impl Recipe {
    /// Identifies the result of running these commands on a tree.
    pub fn key_for(&self, tree: &TreeId) -> String {
        digest([tree.as_str(), &self.check, self.setup.as_deref().unwrap_or_default()])
    }
}

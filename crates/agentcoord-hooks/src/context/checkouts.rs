//! Identifies a repository's checkouts.
//!
//! A lock that a hook takes applies to one checkout. A lock that an agent takes explicitly has no checkout, and applies
//! to all of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::internal::Workspace;
use agentcoord::settings::Settings;
use agentcoord_git::checkout_roots;
use agentcoord_util::escape::mention;

use super::error::Result;
use crate::event::targets::CheckoutChanges;
use crate::state::editors::EditorsFile;

/// The checkouts of the repository that an event is handled in.
#[derive(Clone, Copy)]
pub(crate) struct Checkouts<'a> {
    pub(crate) settings: &'a Settings,
    /// The root of the agent's own checkout.
    pub(crate) own_root: &'a Path,
    pub(crate) state_dir: &'a Path,
    /// What the event changes in each checkout, by its root.
    pub(crate) changed: &'a BTreeMap<PathBuf, CheckoutChanges>,
}

impl Checkouts<'_> {
    pub(crate) fn id(&self, root: &Path) -> Result<Id> {
        Ok(agentcoord::internal::checkout(root, self.state_dir)?)
    }

    /// Maps the id of each of the repository's checkouts on this host to its root.
    pub(crate) fn roots_by_id(&self) -> Result<BTreeMap<Id, PathBuf>> {
        // Outside a git repository, there are only the directories that we already know about.
        let workspace = Workspace::discover(self.own_root, None).ok();
        let git_dir = workspace.and_then(|workspace| workspace.git_dir);
        let mut roots = git_dir.map(|git_dir| checkout_roots(&git_dir)).unwrap_or_default();
        roots.push(self.own_root.to_owned());
        roots.extend(self.changed.keys().cloned());

        roots.into_iter().map(|root| Ok((self.id(&root)?, root))).collect()
    }

    /// Finds the checkout of a locked file among `roots`, or else where it was before it was deleted. Returns `None`
    /// for a checkout on another host.
    pub(crate) fn find_current_or_deleted_root(
        &self,
        roots: &BTreeMap<Id, PathBuf>,
        checkout: &Id,
        path: &LockPath,
    ) -> Option<PathBuf> {
        roots.get(checkout).cloned().or_else(|| {
            let editors = EditorsFile::new(self.state_dir, path).read();
            let editor = editors.into_iter().find(|editor| editor.checkout == *checkout)?;
            Some(editor.root).filter(|root| !root.exists())
        })
    }

    /// Formats a path for the model: relative in the agent's own checkout, and absolute in any other.
    pub(crate) fn display_path(&self, root: &Path, path: &LockPath) -> String {
        if root == self.own_root {
            mention(path)
        } else {
            mention(root.join(path.as_str()).display())
        }
    }
}

/// Whether `lock` only applies to a checkout other than this one.
pub(crate) fn is_in_other_checkout(lock: &Lock, checkout: &Id) -> bool {
    lock.checkout.as_ref().is_some_and(|other| other != checkout)
}

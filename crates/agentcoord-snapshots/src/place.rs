//! Identifies a repository's checkouts, even after they've been moved.

use std::path::{Path, PathBuf};

use agentcoord_git::{RepoPath, checkout_roots, common_dir_of, git_dir_of, raw_path};
use agentcoord_system::files::{has_dot_git, real};
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

/// A checkout or a submodule.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Place {
    /// Derived from its git directory.
    pub(crate) key: String,
    /// Where it was last seen.
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    /// For a submodule, the checkout that it's in, and its path there.
    pub(crate) parent: Option<(Box<Place>, RepoPath)>,
}

impl Place {
    /// Whether a file is in one of its submodules, which have their own inventories.
    pub(crate) fn has_in_submodule(&self, file: &RepoPath) -> bool {
        file.parents().any(|dir| has_dot_git(&dir.under(&self.root)))
    }
}

#[derive(Debug)]
pub(crate) struct Places {
    /// The root of the checkout that this process works in.
    pub(crate) home: PathBuf,
    pub(crate) common_dir: PathBuf,
    /// Whether the store is inside the repository, so that it moves with it and no other repository shares it.
    has_own_store: bool,
}

impl Places {
    /// Returns `None` outside a git repository.
    pub(crate) fn discover(home: &Path, state_dir: &Path) -> Option<Self> {
        let common_dir = real(&common_dir_of(home)).ok()?;

        common_dir.join("objects").exists().then(|| Self {
            home: home.to_owned(),
            has_own_store: state_dir.starts_with(&common_dir),
            common_dir,
        })
    }

    /// Returns `None` if there's no checkout at `root`.
    pub(crate) fn identify(&self, root: &Path) -> Option<Place> {
        if !has_dot_git(root) {
            return None;
        }

        let git_dir = real(&git_dir_of(root)).ok()?;
        let name = match git_dir.strip_prefix(&self.common_dir) {
            Ok(relative) if self.has_own_store => relative,
            _ => &git_dir,
        };
        Some(Place {
            key: short_digest([name.as_os_str().as_encoded_bytes()]),
            root: root.to_owned(),
            parent: self.find_parent(root),
        })
    }

    fn find_parent(&self, root: &Path) -> Option<(Box<Place>, RepoPath)> {
        let is_checkout = |dir: &&Path| real(&common_dir_of(dir)).is_ok_and(|found| found == self.common_dir);
        let checkout = root.ancestors().find(is_checkout).filter(|found| *found != root)?;
        Some((Box::new(self.identify(checkout)?), RepoPath::relative(checkout, root)?))
    }

    /// Lists the repository's worktrees.
    pub(crate) fn list(&self) -> Vec<Place> {
        let roots = checkout_roots(&self.common_dir);
        roots.iter().filter_map(|root| self.identify(root)).collect()
    }

    /// Finds where a checkout is now, unless it has been removed.
    pub(crate) fn locate(&self, place: &Place) -> Option<Place> {
        let is_same = |found: &Place| found.key == place.key;
        let likely = [&place.root, &self.home].into_iter();

        likely
            .filter_map(|root| self.identify(root))
            .find(is_same)
            .or_else(|| self.list().into_iter().find(is_same))
    }
}

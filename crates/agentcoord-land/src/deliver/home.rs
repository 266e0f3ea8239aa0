//! Keeps a submission's home on its branch. That's the checkout in which a person has run `land RUN`.
//!
//! A landing normally detaches a checkout of the target that it can't update. This person ran the command in order to
//! get the work into their checkout, so the landing fails instead.

use agentcoord_git::{Checkout, CommitId, RepoPath, TreeId};

use super::obstacles::{find_replaced_submodules, find_uncommitted_in_the_way};
use crate::error::{LandError, Result};
use crate::submission::Submission;

impl Submission {
    /// Lists the files that a checkout of the target has to write to get from one commit to another.
    pub(crate) fn list_written(&self, checkout: &Checkout, [from, to]: [&CommitId; 2]) -> Result<Vec<RepoPath>> {
        let mut paths = checkout.git.changed_paths(from, to)?;
        paths.retain(|path| Some(path) != self.options.plan_path());
        Ok(paths)
    }

    /// Fails if moving the target from one commit to another would detach the checkout that it's landed from.
    pub(crate) fn ensure_home_can_follow(&self, checkout: &Checkout, [from, to]: [&CommitId; 2]) -> Result<()> {
        let Some(home) = &self.options.home else { return Ok(()) };
        let branch = &self.target.branch;
        let holders = checkout.checkouts_of(branch)?;
        let Some(holder) = holders.iter().find(|holder| holder.root == home.root) else {
            return Ok(());
        };
        if let Some(other) = holders.iter().find(|other| other.root != home.root) {
            return Err(LandError::TargetCheckedOutTwice {
                branch: branch.clone(),
                root: other.root.clone(),
            });
        }

        let written = self.list_written(holder, [from, to])?;
        let mut paths = find_replaced_submodules(holder, &written, to)?;
        paths.extend(find_overwritten(holder, &written, &holder.git.tree_of(to)?)?);
        if paths.is_empty() {
            return Ok(());
        }
        Err(LandError::HomeInTheWay(paths))
    }
}

/// Lists the uncommitted changes that would make `git merge` refuse to check out `tree`.
fn find_overwritten(checkout: &Checkout, written: &[RepoPath], tree: &TreeId) -> Result<Vec<RepoPath>> {
    let mut paths = find_uncommitted_in_the_way(checkout, written)?;
    // Git leaves a submodule's checkout alone.
    paths.retain(|path| !path.under(&checkout.root).join(".git").exists());
    if paths.is_empty() {
        return Ok(paths);
    }

    // It also accepts a file that's staged just as it will be, and one whose deletion isn't staged.
    let status = checkout.git.status(&[], &paths)?;
    let deleted = status.iter().filter(|entry| entry.is_missing() && !entry.is_staged());
    let deleted: Vec<&RepoPath> = deleted.map(|entry| &entry.path).collect();
    let differing = checkout.git.diff_index(tree, &paths)?;
    paths.retain(|path| differing.contains(path) && !deleted.contains(&path));
    Ok(paths)
}

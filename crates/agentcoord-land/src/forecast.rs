//! Says what a landing would do, without starting one, so that hooks only warn of conflicts that matter.

use agentcoord_git::{Attributes, Checkout, CommitId, RepoPath, UnmergedFile};

use crate::auto_merge::{self, AutoMergeScope};
use crate::error::{LandError, Result};
use crate::history::LandedCommits;
use crate::target::{Delivery, Target};

/// Returns whether `land` would resolve a conflict between two commits by itself, whichever of them lands first.
pub fn would_auto_merge(
    checkout: &Checkout,
    scope: AutoMergeScope,
    [ours, theirs]: [&CommitId; 2],
    file: &UnmergedFile,
) -> Result<bool> {
    let attributes = [Attributes::load(checkout, ours)?, Attributes::load(checkout, theirs)?];
    let attributes = attributes.each_ref().map(Attributes::git);
    let reversed = UnmergedFile {
        ours: file.theirs.clone(),
        theirs: file.ours.clone(),
        ..file.clone()
    };

    Ok(auto_merge::resolve(checkout, scope, &attributes, ours, file)?.is_some()
        && auto_merge::resolve(checkout, scope, &attributes, theirs, &reversed)?.is_some())
}

/// Lists the files among `paths` whose changes in a checkout, committed or not, have yet to reach the target branch.
/// `onto` is the configured target. In a repository that has none, nothing counts as landed.
pub fn list_unlanded_files(checkout: &Checkout, onto: Option<&str>, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
    let git = &checkout.git;
    let target = match Target::find(git, onto, Delivery::Local) {
        Err(LandError::NoTarget(_)) => return Ok(paths.to_vec()),
        target => target?,
    };
    let head = git.resolve_head()?;
    let records = LandedCommits::load(git)?;

    // The branch may have been merged on the server, where the local target doesn't see it.
    let mut unlanded = paths.to_vec();
    for tip in target.tips(git)?.into_iter().chain(target.upstream(git)?) {
        if records.find_landed(git, &head, &tip)?.is_some() {
            unlanded.clear();
        } else if let Some(fork) = git.merge_base(&tip, &head)? {
            // After a squash or a rebase, only the content shows that the target has a change.
            let changed = git.diff_trees(&fork, &head, paths)?;
            let differing = git.diff_trees(&tip, &head, paths)?;
            unlanded.retain(|path| changed.contains(path) && differing.contains(path));
        }
    }

    let uncommitted = git.uncommitted_files(paths)?;
    let is_pending = |path: &&RepoPath| unlanded.contains(path) || uncommitted.contains(path);
    Ok(paths.iter().filter(is_pending).cloned().collect())
}

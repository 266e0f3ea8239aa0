//! Tells a branch that was rewritten while it waited from one that was reused for other work.

use agentcoord_git::{Checkout, CommitId, Git, branch_ref};

use crate::error::Result;

/// How the reflog begins the entries of commands that replace a branch's own commits, or take them back.
const REWRITING_ACTIONS: [&str; 6] = [
    "commit (amend)",
    "rebase",
    "pull",
    "reset: moving to HEAD~",
    "reset: moving to HEAD^",
    "reset: moving to @~",
];

/// Returns whether the work that was queued as `tip` is now in other commits, or is being rebased into them.
///
/// A branch that was reset to do something else, or deleted, doesn't count, since `tip` may be the only copy of that work.
pub(crate) fn was_rewritten(checkout: &Checkout, branch: &str, tip: &CommitId, target: &CommitId) -> Result<bool> {
    let git = &checkout.git;
    let name = branch_ref(branch);
    if checkout.find_rebase_of(branch).is_some() {
        return Ok(true);
    }

    let Some(current) = git.find_commit(&name)? else {
        return Ok(false);
    };
    if git.is_ancestor(tip, &current)? {
        return Ok(false);
    }
    Ok(reflog_shows_rewrite(git, &name, tip)? || has_same_changes(git, &current, tip, target)?)
}

fn reflog_shows_rewrite(git: &Git, name: &str, tip: &CommitId) -> Result<bool> {
    let reflog = git.reflog(name)?;
    let Some(queued) = reflog.iter().position(|(commit, _)| commit == tip) else {
        return Ok(false);
    };

    // Find the step at which the branch lost the commit.
    for (commit, reason) in reflog[..queued].iter().rev() {
        if !git.is_ancestor(tip, commit)? {
            return Ok(REWRITING_ACTIONS.iter().any(|action| reason.starts_with(action)));
        }
    }
    Ok(false)
}

/// Returns whether both commits have changed some file to the same new content, as after `git reset --soft`.
fn has_same_changes(git: &Git, current: &CommitId, tip: &CommitId, target: &CommitId) -> Result<bool> {
    let (Some(queued_from), Some(current_from)) = (git.merge_base(tip, target)?, git.merge_base(current, target)?)
    else {
        return Ok(false);
    };

    let changed_now = git.changed_paths(current_from, current)?;
    let differing = git.changed_paths(tip, current)?;
    let unlanded = git.changed_paths(target, tip)?;
    let queued = git.changed_paths(queued_from, tip)?;
    Ok(queued
        .iter()
        .any(|path| changed_now.contains(path) && unlanded.contains(path) && !differing.contains(path)))
}

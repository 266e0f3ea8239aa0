//! Moves a branch, and the worktree that has it, to the commit that it landed as.

use agentcoord_git::{Checkout, CommitId, branch_ref};
use agentcoord_util::text::summarize_paths;

use super::obstacles::{find_uncommitted_in_the_way, find_unversioned_in_the_way};
use crate::checkout_updates::CheckoutUpdate;
use crate::error::Result;

const REASON: &str = "land: follow";

/// Moves a branch from `old` to `new` unless that could lose something. Returns the reason if the branch has to stay
/// behind, and `None` if it has moved or doesn't need to.
///
/// If this is killed halfway, calling it again finishes the job.
pub fn follow(checkout: &Checkout, branch: &str, [old, new]: [&CommitId; 2]) -> Result<Option<String>> {
    let name = branch_ref(branch);
    match checkout.git.find_commit(&name)? {
        // The branch has been deleted, or has followed already.
        None => return Ok(None),
        Some(current) if current == *new => return Ok(None),
        // It's still where it was queued, which is the only place that it's moved from.
        Some(current) if current == *old => {}
        // It has followed already, and has gained commits since.
        Some(current) if checkout.git.is_ancestor(new, &current)? => return Ok(None),
        Some(_) => return Ok(Some("it has changed since it was queued".to_owned())),
    }

    let holders = checkout.checkouts_of(branch)?;
    let is_busy = holders.iter().any(|holder| holder.operation_in_progress().is_some());
    if is_busy || holders.len() > 1 || checkout.find_rebase_of(branch).is_some() {
        return Ok(Some("git is in the middle of something else there".to_owned()));
    }
    let Some(holder) = holders.first() else {
        checkout.git.compare_and_swap(&name, old, new, REASON)?;
        return Ok(None);
    };
    move_with_worktree(holder, &name, [old, new])
}

/// Moves the ref `name` along with the files of `holder`, which has it checked out. Returns the reason if it can't.
///
/// No single git command both updates a worktree and fails if the branch has moved, so the files go first and the ref
/// follows by compare-and-swap.
fn move_with_worktree(holder: &Checkout, name: &str, [old, new]: [&CommitId; 2]) -> Result<Option<String>> {
    if !holder.is_reachable() {
        return Ok(Some("its worktree has been moved or deleted".to_owned()));
    }

    let changed = holder.git.changed_paths(old, new)?;
    let at_risk = find_unversioned_in_the_way(holder, &changed, new)?;
    if !at_risk.is_empty() {
        return Ok(Some(format!(
            "that would overwrite these ignored files or submodules: {}",
            summarize_paths(&at_risk)
        )));
    }

    let git = holder.git.in_own_process_group().without_hooks();
    let switch = |from: &str, to: &str| {
        git.command(["read-tree", "-m", "-u", "--no-recurse-submodules", from, to])
            .run()
    };
    git.refresh_index()?;

    let _update = CheckoutUpdate::begin(&holder.root);
    if let Err(error) = switch(old.as_str(), new.as_str()) {
        let uncommitted = find_uncommitted_in_the_way(holder, &changed)?;
        if uncommitted.is_empty() {
            return Err(error.into());
        }
        return Ok(Some(format!(
            "you have uncommitted changes in {}",
            summarize_paths(&uncommitted)
        )));
    }

    let swapped = git.compare_and_swap(name, old, new, REASON);
    // The agent may have committed or switched branches in that moment. The files must match whatever HEAD is now.
    if git.resolve("HEAD")? != *new {
        switch(new.as_str(), "HEAD")?;
    }
    swapped?;
    Ok(None)
}

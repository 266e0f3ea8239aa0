//! Moves the local target forward, along with the checkout that has it.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord_git::{Checkout, CommitId, GitError, Operation, RepoPath, branch_ref};

use super::obstacles::find_uncommitted_in_the_way;
use crate::error::{LandError, Result};

/// How long another git gets to finish before its lock file is reported.
const LOCK_FILE_WAIT: Duration = Duration::from_secs(3);
const LOCK_FILE_POLL_INTERVAL: Duration = Duration::from_millis(20);

const FAST_FORWARD: [&str; 8] = [
    "merge",
    "--quiet",
    "--ff-only",
    "--strategy=ort",
    "--no-autostash",
    "--no-overwrite-ignore",
    "--no-squash",
    "--no-verify-signatures",
];

#[derive(Debug)]
pub(crate) enum Advance {
    /// The branch has moved, leaving these checkouts behind.
    Done(Vec<Detached>),
    /// Someone else moved the branch first.
    LostRace,
}

/// A checkout that was left at the old commit, because updating it would have destroyed files.
#[derive(Debug)]
pub(crate) struct Detached {
    pub(crate) root: PathBuf,
    pub(crate) in_the_way: Vec<RepoPath>,
}

/// Fails while someone has an operation open on a branch. Returns the checkouts that have it.
pub(crate) fn ensure_not_busy(checkout: &Checkout, branch: &str) -> Result<Vec<Checkout>> {
    let busy = |root, operation| LandError::TargetBusy { branch: branch.to_owned(), root, operation };

    // Aborting or finishing the rebase would undo whatever landed in the meantime.
    if let Some(root) = checkout.find_rebase_of(branch) {
        return Err(busy(root, Operation::Rebase));
    }

    let holders = checkout.checkouts_of(branch)?;
    for holder in &holders {
        if let Some(operation) = holder.operation_in_progress().filter(|operation| *operation != Operation::Bisect) {
            return Err(busy(holder.root.clone(), operation));
        }
        // Such as after `git stash pop` or `git merge --squash`.
        if !holder.git.unmerged_files()?.is_empty() {
            return Err(busy(holder.root.clone(), Operation::Merge));
        }
    }
    Ok(holders)
}

/// Like [`ensure_not_busy`], but also fails if a lock file would stop git halfway, after it has written the files.
pub(crate) fn ensure_movable(checkout: &Checkout, branch: &str) -> Result<Vec<Checkout>> {
    let started = Instant::now();
    loop {
        let holders = ensure_not_busy(checkout, branch)?;

        let shared = [format!("{}.lock", branch_ref(branch)), "reftable/tables.list.lock".to_owned()];
        let own = ["index.lock", "HEAD.lock", "ORIG_HEAD.lock"];
        let mut lock_files = shared.map(|name| checkout.common_dir.join(name)).to_vec();
        lock_files.extend(holders.iter().flat_map(|holder| own.map(|name| holder.git_dir.join(name))));

        match lock_files.into_iter().find(|file| file.exists()) {
            None => return Ok(holders),
            Some(file) if started.elapsed() >= LOCK_FILE_WAIT => return Err(GitError::Locked(file).into()),
            Some(_) => std::thread::sleep(LOCK_FILE_POLL_INTERVAL),
        }
    }
}

/// Moves a branch from one commit to a descendant of it.
pub(crate) fn fast_forward(
    checkout: &Checkout,
    branch: &str,
    [from, to]: [&CommitId; 2],
    reason: &str,
) -> Result<Advance> {
    let git = &checkout.git;
    let name = branch_ref(branch);

    let holders = ensure_movable(checkout, branch)?;
    if git.resolve(&name)? != *from {
        return Ok(Advance::LostRace);
    }

    // Updating one of several checkouts would make the others look as if they had undone the change.
    let mut in_the_way = Vec::new();
    if let [holder] = holders.as_slice() {
        let merged = merge(holder, branch, to, reason);
        let now = git.resolve(&name)?;
        if git.is_ancestor(to, &now)? {
            return Ok(Advance::Done(Vec::new()));
        }
        // If git succeeded, someone switched branches there at the last moment.
        let Err(error) = merged else { return Ok(Advance::LostRace) };

        let changed = git.changed_paths(from, to)?;
        undo_half_merge(holder, &changed, to)?;
        if now != *from {
            return Ok(Advance::LostRace);
        }

        ensure_not_busy(checkout, branch)?;
        in_the_way = find_uncommitted_in_the_way(holder, &changed)?;
        if in_the_way.is_empty() || matches!(error, GitError::Locked(_)) {
            return Err(error.into());
        }
    }

    let moved = detach_and_swap(checkout, &holders, &name, [from, to], reason);
    match moved {
        Ok(()) => {
            let detached = |holder: Checkout| Detached { root: holder.root, in_the_way: in_the_way.clone() };
            Ok(Advance::Done(holders.into_iter().map(detached).collect()))
        }
        Err(_) if git.resolve(&name)? != *from => Ok(Advance::LostRace),
        Err(error) => Err(error),
    }
}

fn merge(holder: &Checkout, branch: &str, to: &CommitId, reason: &str) -> agentcoord_git::Result<()> {
    let git = holder.git.in_own_process_group().without_hooks();
    let git = git.with_named_config(&format!("branch.{branch}.mergeOptions"), "--ff-only");
    git.with_env("GIT_REFLOG_ACTION", reason).command(FAST_FORWARD).arg(to).run().map(drop)
}

/// Git writes the files before it moves the ref. If it got no further, this takes the change back out of the checkout.
fn undo_half_merge(holder: &Checkout, changed: &[RepoPath], to: &CommitId) -> Result<()> {
    let git = holder.git.in_own_process_group();
    let compare = ["diff-index", "--cached", "--name-only", "--no-renames", "--ignore-submodules=none", "-z"];
    let differing = git.command(compare).arg(to).arg("--").list_paths()?;

    if !differing.iter().any(|path| changed.contains(path)) {
        git.command(["read-tree", "-m", "-u", "--no-recurse-submodules", to.as_str(), "HEAD"]).run()?;
    }
    Ok(())
}

fn detach_and_swap(
    checkout: &Checkout,
    holders: &[Checkout],
    name: &str,
    [from, to]: [&CommitId; 2],
    reason: &str,
) -> Result<()> {
    let detach = |holder: &Checkout| {
        let git = holder.git.in_own_process_group();
        git.command(["update-ref", "--no-deref", "-m", reason, "HEAD"]).args([from, from]).run().map(drop)
    };
    let moved =
        holders.iter().try_for_each(detach).and_then(|()| checkout.git.compare_and_swap(name, from, to, reason));

    if moved.is_err() && checkout.git.resolve(name)? == *from {
        for holder in holders {
            if holder.git.resolve("HEAD")? == *from {
                holder.git.command(["symbolic-ref", "HEAD", name]).run()?;
            }
        }
    }
    Ok(moved?)
}

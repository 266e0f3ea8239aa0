//! Moves the local target forward, along with the checkout that has it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord_git::{Checkout, CommitId, Git, GitError, Interrupt, Operation, RepoPath, branch_ref};

use super::obstacles::{find_replaced_submodules, find_uncommitted_in_the_way};
use crate::checkout_updates::CheckoutUpdate;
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

/// A checkout that stays at the old commit, because it can't be updated safely.
#[derive(Debug)]
pub(crate) struct Detached {
    pub(crate) root: PathBuf,
    pub(crate) in_the_way: Vec<RepoPath>,
}

/// Fails while someone has an operation open on a branch. Returns the checkouts that have it.
pub(crate) fn ensure_not_busy(checkout: &Checkout, branch: &str) -> Result<Vec<Checkout>> {
    let busy = |root, operation| LandError::TargetBusy {
        branch: branch.to_owned(),
        root,
        operation,
    };

    // Aborting or finishing the rebase would undo whatever landed in the meantime.
    if let Some(root) = checkout.find_rebase_of(branch) {
        return Err(busy(root, Operation::Rebase));
    }

    let holders = checkout.checkouts_of(branch)?;
    for holder in &holders {
        if let Some(operation) = holder.operation_in_progress()
            && operation != Operation::Bisect
        {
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

        match find_lock_file(checkout, branch, &holders) {
            None => return Ok(holders),
            Some(file) if started.elapsed() >= LOCK_FILE_WAIT => return Err(GitError::Locked(file).into()),
            Some(_) => std::thread::sleep(LOCK_FILE_POLL_INTERVAL),
        }
    }
}

/// Finds one of git's lock files that would get in the way of moving a branch along with the checkouts that have it.
fn find_lock_file(checkout: &Checkout, branch: &str, holders: &[Checkout]) -> Option<PathBuf> {
    let mut candidates = vec![
        checkout.common_dir.join(format!("{}.lock", branch_ref(branch))),
        checkout.common_dir.join("reftable/tables.list.lock"),
    ];
    for holder in holders {
        candidates.extend(["index.lock", "HEAD.lock", "ORIG_HEAD.lock"].map(|name| holder.git_dir.join(name)));
    }
    candidates.into_iter().find(|file| file.exists())
}

/// Moves a branch from one commit to a descendant of it.
pub(crate) struct FastForward<'a> {
    pub(crate) checkout: &'a Checkout,
    pub(crate) branch: &'a str,
    pub(crate) from: &'a CommitId,
    pub(crate) to: &'a CommitId,
    /// A file whose uncommitted changes stay as they are, instead of being in the way.
    pub(crate) kept: Option<&'a RepoPath>,
    /// The entry for the reflog.
    pub(crate) reason: &'a str,
    pub(crate) interrupt: &'a Interrupt,
}

impl FastForward<'_> {
    /// Returns false if someone else moved the branch first. `before_detaching` hears of each checkout that's about to
    /// be left behind.
    pub(crate) fn run(&self, before_detaching: impl Fn(Detached) -> Result<()>) -> Result<bool> {
        let holders = ensure_movable(self.checkout, self.branch)?;
        if self.has_moved()? {
            return Ok(false);
        }

        // Updating one of several checkouts would make the others look as if they had undone the change.
        let mut in_the_way = Vec::new();
        if let [holder] = holders.as_slice()
            && holder.is_reachable()
        {
            match self.update_checkout(holder)? {
                Update::Done => return Ok(true),
                Update::LostRace => return Ok(false),
                Update::Blocked(paths) => in_the_way = paths,
            }
        }

        // No checkout can follow, so the branch moves without them.
        for holder in &holders {
            before_detaching(Detached {
                root: holder.root.clone(),
                in_the_way: in_the_way.clone(),
            })?;
        }
        match self.detach_and_swap(&holders) {
            Ok(()) => Ok(true),
            Err(_) if self.has_moved()? => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns whether the branch is no longer at `from`.
    fn has_moved(&self) -> Result<bool> {
        Ok(self.checkout.git.resolve(&branch_ref(self.branch))? != *self.from)
    }

    /// Moves the branch by running `git merge --ff-only` in the checkout that has it, which updates the files too.
    fn update_checkout(&self, holder: &Checkout) -> Result<Update> {
        let Self { branch, from, to, .. } = *self;
        let mut changed = holder.git.changed_paths(from, to)?;

        let submodules = find_replaced_submodules(holder, &changed, to)?;
        if !submodules.is_empty() {
            return Ok(Update::Blocked(submodules));
        }

        // These files don't stop us from trying, because git decides whether they really are in the way. They have to
        // be listed now, though: after a failed merge, they would look just like the files that git has written.
        let mut in_the_way = find_uncommitted_in_the_way(holder, &changed)?;
        if holder.git.current_branch()?.as_deref() != Some(branch) || holder.git.resolve("HEAD")? != *from {
            return Ok(Update::LostRace);
        }

        let _update = CheckoutUpdate::begin(&holder.root);
        let merged = match self.kept {
            Some(kept) if in_the_way.contains(kept) => {
                in_the_way.retain(|path| path != kept);
                changed.retain(|path| path != kept);
                self.merge_around(holder, kept)
            }
            _ => self.merge(holder),
        };

        // Git may be interrupted after it has moved the branch, so look at the branch before the result.
        let now = holder.git.resolve(&branch_ref(branch))?;
        if holder.git.is_ancestor(to, &now)? {
            return Ok(Update::Done);
        }
        match merged {
            // The merge succeeded, so someone else must have moved the branch or switched away from it.
            Ok(()) => Ok(Update::LostRace),
            Err(error) => self.recover_from_failed_merge(holder, error, &now, &changed, in_the_way),
        }
    }

    /// Cleans up after a merge that failed, and works out why it did. The branch is at `now`, and `in_the_way` lists
    /// the `changed` files that had uncommitted changes before the merge.
    fn recover_from_failed_merge(
        &self,
        holder: &Checkout,
        error: GitError,
        now: &CommitId,
        changed: &[RepoPath],
        mut in_the_way: Vec<RepoPath>,
    ) -> Result<Update> {
        let Self { branch, from, to, .. } = *self;

        // With nothing in the way, git may have failed after it had written some files.
        if in_the_way.is_empty() {
            ensure_not_busy(holder, branch)?;
            if let Err(undo_error) = undo_partial_update(holder, changed, to, self.interrupt) {
                tracing::info!("the checkout couldn't be restored: {undo_error}");
                return Err(LandError::PartlyUpdated {
                    root: holder.root.clone(),
                    source: error,
                });
            }
            // Whatever is left wasn't written by git, so someone has edited it in the meantime.
            in_the_way = find_uncommitted_in_the_way(holder, changed)?;
        }
        if now != from {
            return Ok(Update::LostRace);
        }

        ensure_not_busy(holder, branch)?;
        match error {
            GitError::Failed { .. } if !in_the_way.is_empty() => Ok(Update::Blocked(in_the_way)),
            error => Err(error.into()),
        }
    }

    /// Merges without touching the uncommitted changes to `kept`.
    ///
    /// The new version of the file is staged first, because git leaves a file alone if its index entry is already up to
    /// date. That way the person's edit never leaves the disk, and a kill at any point can't lose it.
    fn merge_around(&self, holder: &Checkout, kept: &RepoPath) -> agentcoord_git::Result<()> {
        let git = holder.git.in_own_process_group().without_hooks();
        let paths = std::slice::from_ref(kept);
        let index = git.write_tree()?;
        let is_staged = git.find_object(&index, kept)? != git.find_object(self.from, kept)?;

        git.reset_index(self.to, paths)?;
        let merged = self.merge(holder);
        // Put the old index entry back if the person had staged it, or if HEAD has stayed where it was.
        if is_staged || merged.is_err() {
            git.reset_index(&index, paths)?;
        }
        merged
    }

    fn merge(&self, holder: &Checkout) -> agentcoord_git::Result<()> {
        let git = holder
            .git
            .in_own_process_group()
            .without_hooks()
            .with_env("GIT_REFLOG_ACTION", self.reason);
        let git = git.with_named_config(&format!("branch.{}.mergeOptions", self.branch), "--ff-only");
        git.command(FAST_FORWARD)
            .arg(self.to)
            .until(&self.interrupt.with_grace())
            .run()
            .map(drop)
    }

    /// Moves the branch without its checkouts, which stay at `from` with a detached HEAD. If that fails, they're
    /// reattached.
    fn detach_and_swap(&self, holders: &[Checkout]) -> Result<()> {
        let Self { from, to, reason, .. } = *self;
        let name = &branch_ref(self.branch);

        let detach = |holder: &Checkout| {
            holder
                .git
                .in_own_process_group()
                .leave_branch(self.branch, from, reason)
        };
        let moved = holders
            .iter()
            .try_for_each(detach)
            .and_then(|()| self.checkout.git.compare_and_swap(name, from, to, reason));

        if moved.is_err() && !self.has_moved()? {
            for holder in holders {
                if holder.git.resolve("HEAD")? == *from {
                    holder.git.command(["symbolic-ref", "HEAD", name.as_str()]).run()?;
                }
            }
        }
        Ok(moved?)
    }
}

/// What came of updating the checkout that has the branch.
enum Update {
    Done,
    /// Someone else moved the branch first, or left it.
    LostRace,
    /// These files are in the way.
    Blocked(Vec<RepoPath>),
}

/// Restores the files that git wrote or removed before it failed, such as when a filter did or the ref was locked.
///
/// None of the `changed` paths had uncommitted changes just before. Even so, this only touches a file that's missing,
/// or has exactly the content it has in `to`.
fn undo_partial_update(holder: &Checkout, changed: &[RepoPath], to: &CommitId, interrupt: &Interrupt) -> Result<()> {
    let git = holder.git.in_own_process_group().without_hooks();
    let changed: BTreeSet<&RepoPath> = changed.iter().collect();
    let status = git.status(&["--untracked-files=all", "--ignore-submodules=dirty"], &[])?;
    let mut written: Vec<_> = status
        .into_iter()
        .filter(|entry| changed.contains(&entry.path))
        .collect();
    if written.is_empty() {
        return Ok(());
    }

    let as_in_commit = list_files_matching(holder, &git, to)?;
    written.retain(|entry| {
        let is_missing = entry.path.under(&holder.root).symlink_metadata().is_err();
        is_missing || as_in_commit.contains(&entry.path)
    });

    let mut tracked = Vec::new();
    for entry in written {
        let file = entry.path.under(&holder.root);
        if entry.is_untracked() {
            std::fs::remove_file(&file).map_err(LandError::io("remove", &file))?;
        } else {
            tracked.push(entry.path);
        }
    }
    if !tracked.is_empty() {
        let restore = [
            "restore",
            "--source=HEAD",
            "--staged",
            "--worktree",
            "--no-recurse-submodules",
        ];
        let restore = git.command(restore).many_paths(&tracked);
        restore.until(&interrupt.with_grace()).run()?;
    }
    Ok(())
}

/// Lists the files on disk that have exactly the content that they have in `commit`.
fn list_files_matching(holder: &Checkout, git: &Git, commit: &CommitId) -> Result<BTreeSet<RepoPath>> {
    // Git compares files with an index, so load the commit into a temporary one.
    let dir = holder.temp_dir()?;
    let git = git.with_index(&dir.path().join("index"));
    git.command(["read-tree", "--no-recurse-submodules"])
        .arg(commit)
        .run()?;
    git.refresh_index()?;

    let mut matching = BTreeSet::from_iter(git.command(["ls-files", "-z"]).list_paths()?);
    let differing = git
        .command(["diff-files", "--name-only", "--ignore-submodules", "-z"])
        .list_paths()?;
    for path in differing {
        matching.remove(&path);
    }
    Ok(matching)
}

//! Moves the local target forward, along with the checkout that has it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord_git::{Checkout, CommitId, GitError, Interrupt, Operation, RepoPath, branch_ref};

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

        let shared = [
            format!("{}.lock", branch_ref(branch)),
            "reftable/tables.list.lock".to_owned(),
        ];
        let own = ["index.lock", "HEAD.lock", "ORIG_HEAD.lock"];
        let mut lock_files = shared.map(|name| checkout.common_dir.join(name)).to_vec();
        lock_files.extend(
            holders
                .iter()
                .flat_map(|holder| own.map(|name| holder.git_dir.join(name))),
        );

        match lock_files.into_iter().find(|file| file.exists()) {
            None => return Ok(holders),
            Some(file) if started.elapsed() >= LOCK_FILE_WAIT => return Err(GitError::Locked(file).into()),
            Some(_) => std::thread::sleep(LOCK_FILE_POLL_INTERVAL),
        }
    }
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
        let Self {
            checkout,
            branch,
            from,
            to,
            reason,
            ..
        } = *self;
        let name = branch_ref(branch);
        let has_moved = || Ok::<_, LandError>(checkout.git.resolve(&name)? != *from);

        let holders = ensure_movable(checkout, branch)?;
        if has_moved()? {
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

        for holder in &holders {
            before_detaching(Detached {
                root: holder.root.clone(),
                in_the_way: in_the_way.clone(),
            })?;
        }
        match detach_and_swap(checkout, &holders, &name, [from, to], reason) {
            Err(_) if has_moved()? => Ok(false),
            moved => moved.map(|()| true),
        }
    }

    fn update_checkout(&self, holder: &Checkout) -> Result<Update> {
        let Self { branch, from, to, .. } = *self;
        let mut changed = holder.git.changed_paths(from, to)?;

        let submodules = find_replaced_submodules(holder, &changed, to)?;
        if !submodules.is_empty() {
            return Ok(Update::Blocked(submodules));
        }

        // Git decides whether these really are in the way. Afterwards we couldn't tell them from what git has written.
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
        let now = holder.git.resolve(&branch_ref(branch))?;
        if holder.git.is_ancestor(to, &now)? {
            return Ok(Update::Done);
        }
        let Err(error) = merged else {
            return Ok(Update::LostRace);
        };

        // With nothing in the way, git may have failed after it had written some files.
        if in_the_way.is_empty() {
            ensure_not_busy(holder, branch)?;
            if let Err(undo_error) = undo_partial_update(holder, &changed, to, self.interrupt) {
                tracing::info!("the checkout couldn't be restored: {undo_error}");
                return Err(LandError::PartlyUpdated {
                    root: holder.root.clone(),
                    source: error,
                });
            }
            in_the_way = find_uncommitted_in_the_way(holder, &changed)?;
        }
        if now != *from {
            return Ok(Update::LostRace);
        }

        ensure_not_busy(holder, branch)?;
        match error {
            GitError::Failed { .. } if !in_the_way.is_empty() => Ok(Update::Blocked(in_the_way)),
            error => Err(error.into()),
        }
    }

    /// Git doesn't touch a file whose index entry is up to date already. So the person's edit never leaves the disk,
    /// and a kill at any point can't lose it.
    fn merge_around(&self, holder: &Checkout, kept: &RepoPath) -> agentcoord_git::Result<()> {
        let git = holder.git.in_own_process_group().without_hooks();
        let paths = std::slice::from_ref(kept);
        let index = git.write_tree()?;
        let is_staged = git.find_object(&index, kept)? != git.find_object(self.from, kept)?;

        git.reset_index(self.to, paths)?;
        let merged = self.merge(holder);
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
/// None of the `changed` paths had uncommitted changes just before. Even so, this only touches a file that's missing, or
/// has exactly the content it has in `to`.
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

    let dir = holder.temp_dir()?;
    let expected = git.with_index(&dir.path().join("index"));
    expected
        .command(["read-tree", "--no-recurse-submodules"])
        .arg(to)
        .run()?;
    expected.refresh_index()?;
    let known = BTreeSet::from_iter(expected.command(["ls-files", "-z"]).list_paths()?);
    let differing = BTreeSet::from_iter(
        expected
            .command(["diff-files", "--name-only", "--ignore-submodules", "-z"])
            .list_paths()?,
    );
    written.retain(|entry| {
        let is_missing = entry.path.under(&holder.root).symlink_metadata().is_err();
        let is_as_in_commit = known.contains(&entry.path) && !differing.contains(&entry.path);
        is_missing || is_as_in_commit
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

/// Moves a branch without its checkouts, which stay at `from` with a detached HEAD. If that fails, they're reattached.
fn detach_and_swap(
    checkout: &Checkout,
    holders: &[Checkout],
    name: &str,
    [from, to]: [&CommitId; 2],
    reason: &str,
) -> Result<()> {
    let detach = |holder: &Checkout| {
        let git = holder.git.in_own_process_group();
        git.command(["update-ref", "--no-deref", "-m", reason, "HEAD"])
            .args([from, from])
            .run()
            .map(drop)
    };
    let moved = holders
        .iter()
        .try_for_each(detach)
        .and_then(|()| checkout.git.compare_and_swap(name, from, to, reason));

    if moved.is_err() && checkout.git.resolve(name)? == *from {
        for holder in holders {
            if holder.git.resolve("HEAD")? == *from {
                holder.git.command(["symbolic-ref", "HEAD", name]).run()?;
            }
        }
    }
    Ok(moved?)
}

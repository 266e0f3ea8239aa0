//! Turns the branch in a worktree into an entry for the queue, or says why it can't be one yet.

use std::time::Duration;

use agentcoord_git::{Checkout, CommitId, Git, GitError, Interrupt, RepoPath, TreeId};

use crate::auto_merge::AutoMerge;
use crate::conflict::{self, Conflicts, Record};
use crate::deliver::{ensure_not_busy, record_later_merges};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Replay, Series, ensure_fresh_start, replay};
use crate::queue::{Entry, Options, Outcome, Queue};
use crate::target::{Delivery, Target};

/// A rebase that goes through without the agent's help is followed by another attempt. The target could move each time.
const MAX_ATTEMPTS: usize = 5;

/// What to land, and where.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    /// What the agent asked for.
    pub options: Options,
    /// The target, if the settings name one.
    pub onto: Option<&'a str>,
    /// The remote to push to, if the settings name one.
    pub remote: Option<&'a str>,
    /// How long to wait for the remote before continuing with what we last fetched.
    pub max_fetch_time: Duration,
    /// The name to queue the commits under, if the branch's own is taken by an earlier landing.
    pub snapshot: Option<String>,
    /// Whether the branch is on top of commits that are still in the queue.
    pub is_stacked: bool,
}

impl Request<'_> {
    /// Finds the target.
    pub fn target(&self, git: &Git) -> Result<Target> {
        let delivery = match self.remote {
            _ if self.options.uses_pull_request => Delivery::PullRequest(self.remote.unwrap_or("origin").to_owned()),
            Some(remote) => Delivery::Push(remote.to_owned()),
            None => Delivery::Local,
        };
        Target::find(git, self.onto, delivery)
    }
}

/// What a worktree has to offer.
#[derive(Debug)]
pub enum Prepared {
    /// The branch can be queued. The tree is what would land if it went first.
    Ready(Box<Entry>, TreeId),
    /// The branch has reached the target, but its worker failed or was killed before it knew. A new worker tidies up.
    Interrupted(Box<Entry>),
    /// The target already has everything on this branch.
    NothingToLand(String),
    /// This branch is in the middle of a rebase or merge, and the agent has to resolve it.
    Conflict(String, Conflicts),
}

/// Prepares the branch that's checked out. This continues a conflict that the agent has resolved, and starts a rebase
/// if there's a new one.
///
/// The caller holds [`Queue::lock_worktree`], and the branch has no worker.
pub fn prepare(
    checkout: &Checkout,
    queue: &Queue,
    mut request: Request<'_>,
    interrupt: &Interrupt,
) -> Result<Prepared> {
    let git = &checkout.git;
    let mut auto_merged: Vec<AutoMerge> = Vec::new();

    let mut record = Record::load(checkout)?;
    if let Some(record) = &mut record {
        if let Some(conflicts) = conflict::resume(checkout, record)? {
            return Ok(Prepared::Conflict(record.branch.clone(), conflicts));
        }
        request.options.inherit(&record.options);
        auto_merged.clone_from(&record.auto_merged);
    }

    if let Some(operation) = checkout.operation_in_progress() {
        return Err(LandError::OperationInProgress(operation));
    }
    let current = git.current_branch()?.ok_or(LandError::DetachedHead)?;

    // A rebase would rewrite commits that are in the queue, so the worker finds any conflicts once those have landed.
    let defers_conflicts = request.is_stacked || request.snapshot.is_some();
    let branch = request.snapshot.take().unwrap_or_else(|| current.clone());

    if let Some(mut earlier) = queue.find(&branch)?.filter(is_unfinished) {
        if earlier.is_in_doubt() {
            earlier.target.fetch(git, interrupt)?;
        }
        if earlier.outcome.is_none() && earlier.find_landed(git)?.is_some() {
            return Ok(Prepared::Interrupted(Box::new(earlier)));
        }
        // The agent has moved on since a handoff, so the branch may be for another task by now.
        if queue.find_handoff(&earlier.id)?.is_some() {
            earlier.options.task = None;
        }
        request.options.inherit(&earlier.options);
        earlier
            .auto_merged
            .into_iter()
            .for_each(|file| file.add_to(&mut auto_merged));
    }

    let target = request.target(git)?;
    if branch == target.branch {
        return Err(LandError::OnTarget(branch));
    }

    for _ in 0..MAX_ATTEMPTS {
        ensure_committed(checkout)?;
        fetch_briefly(git, &target, request.max_fetch_time, interrupt)?;

        let base = target.state(git)?.base;
        let tip = git.resolve("HEAD")?;
        record_later_merges(git, &target, [&base, &tip], interrupt)?;
        let series = Series::find(
            git,
            &LandedCommits::load(git)?,
            &tip,
            &base,
            target.upstream(git)?.as_ref(),
        )?;
        ensure_fresh_start(git, &current, &target.branch, &series)?;

        let tree = match replay(
            checkout,
            &series,
            &branch,
            request.options.is_squashed,
            request.options.auto_merge,
        )? {
            Replay::Done(replayed) if replayed.commit == base => {
                Record::remove(checkout)?;
                return conclude_empty(git, queue, branch, &series);
            }
            Replay::Done(replayed) => replayed.tree,
            Replay::Conflict(_) if defers_conflicts => git.tree_of(&tip)?,
            Replay::Conflict(_) => {
                let (begun, conflicts) =
                    conflict::begin(checkout, &series, &branch, request.options.clone(), auto_merged)?;
                let is_new = !has_conflicted_in_queue(git, queue, &branch, &tip)?;
                // From here on, the record carries the options.
                queue.remove(&branch)?;
                if let Some(conflicts) = conflicts {
                    return Ok(Prepared::Conflict(branch, Conflicts { is_new, ..conflicts }));
                }
                auto_merged = begun.auto_merged.clone();
                record = Some(begun);
                continue;
            }
        };

        ensure_not_busy(checkout, &target.branch)?;
        Record::remove(checkout)?;

        let mut entry = Entry::new(branch, tip, target, request.options, checkout.root.clone());
        entry.commits = if entry.options.is_squashed {
            1
        } else {
            series.commits.len()
        };
        entry.start = series.start(git)?;
        entry.auto_merged = auto_merged;
        entry.has_resolved_conflict = record.is_some();
        return Ok(Prepared::Ready(Box::new(entry), tree));
    }
    Err(LandError::TargetKeepsMoving(target.branch))
}

/// Returns whether a worker has found a conflict in commits that are still on the branch.
fn has_conflicted_in_queue(git: &Git, queue: &Queue, branch: &str, tip: &CommitId) -> Result<bool> {
    let earlier = queue.find(branch)?;

    // Git fails if the old commit has been garbage-collected, in which case it isn't on the branch.
    Ok(earlier.is_some_and(|earlier| {
        matches!(earlier.outcome, Some(Outcome::Conflict(_))) && git.is_ancestor(&earlier.tip, tip).unwrap_or(false)
    }))
}

/// Decides what it means that a branch would add nothing to the target.
fn conclude_empty(git: &Git, queue: &Queue, branch: String, series: &Series) -> Result<Prepared> {
    for entry in queue.entries()? {
        if entry.branch != branch {
            if queue.is_active(&entry) && series.ids().any(|commit| *commit == entry.tip) {
                return Err(LandError::UndoesQueuedBranch(entry.branch));
            }
        } else if matches!(entry.outcome, Some(Outcome::Error(_))) && entry.find_landed(git)?.is_some() {
            return Ok(Prepared::Interrupted(Box::new(Entry {
                outcome: None,
                is_reported: false,
                ..entry
            })));
        } else if is_unfinished(&entry) {
            queue.remove(&branch)?;
        }
    }
    Ok(Prepared::NothingToLand(branch))
}

/// The worker fetches again, so a slow remote needn't hold up the command unless we've never heard from it.
fn fetch_briefly(git: &Git, target: &Target, limit: Duration, interrupt: &Interrupt) -> Result<()> {
    if target.tips(git)?.len() < 2 {
        return target.fetch(git, interrupt);
    }
    match target.fetch(git, &interrupt.at_most(limit)) {
        Err(LandError::Git(GitError::TimedOut { .. })) => Ok(()),
        fetched => fetched,
    }
}

/// Returns whether the next attempt for a branch carries on from this one, rather than being a new request.
fn is_unfinished(entry: &Entry) -> bool {
    matches!(entry.outcome, None | Some(Outcome::Conflict(_) | Outcome::Rewritten))
}

/// Fails if anything is uncommitted, since the check wouldn't see it.
fn ensure_committed(checkout: &Checkout) -> Result<()> {
    let mut uncommitted = Vec::new();
    for entry in checkout.git.status(&["--ignore-submodules=none"], &[])? {
        if !(entry.is_unstaged() && is_outdated_submodule(checkout, &entry.path)?) {
            uncommitted.push(entry.path);
        }
    }
    if uncommitted.is_empty() {
        Ok(())
    } else {
        Err(LandError::Uncommitted(uncommitted))
    }
}

/// Returns whether a path is a clean submodule that's still at a commit from the branch's past. Git doesn't update
/// submodules when a branch moves, and committing that "change" would undo someone's upgrade.
fn is_outdated_submodule(checkout: &Checkout, path: &RepoPath) -> Result<bool> {
    let Some(submodule) = Checkout::open(&path.under(&checkout.root)) else {
        return Ok(false);
    };
    let Some(head) = submodule.git.find_commit("HEAD")? else {
        return Ok(false);
    };
    if !submodule.git.status(&["--ignore-submodules=all"], &[])?.is_empty() {
        return Ok(false);
    }

    let search = [
        "log",
        "-1",
        "--format=%H",
        "--no-patch",
        "--no-follow",
        "--ignore-submodules=none",
        "HEAD",
    ];
    Ok(!checkout
        .git
        .command(search)
        .arg(format!("--find-object={head}"))
        .paths([path])
        .text()?
        .is_empty())
}

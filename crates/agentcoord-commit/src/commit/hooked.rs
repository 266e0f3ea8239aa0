//! Commits in a repository that has git hooks, or commits a tree that differs from the files on disk.
//!
//! A hook can hide, restore and rewrite any file in the checkout where it runs. So git makes the commit in a scratch
//! worktree that has only HEAD and this commit's files. What the hooks change in them is then applied to the checkout.

use std::process::Command;

use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_check::{Contents, PreparedWorktree, Purpose, ScratchSettings};
use agentcoord_git::{CommitId, Git, GitError, Interrupt, RepoPath};

use super::git_command;
use super::hook_changes::Baseline;
use super::outcome::{GitExit, NewCommit, Outcome, UNDO_REASON};
use super::request::CommitRequest;
use crate::error::{CommitError, Result};
use crate::notice::Notice;

/// How often to start over because someone else committed while the scratch worktree was being prepared.
const MAX_ATTEMPTS: usize = 10;

/// What `git commit` did in the scratch worktree.
enum Attempt {
    /// It made a commit. `last` differs from `first` if a post-commit hook amended that commit or added another.
    Committed { first: CommitId, last: CommitId },
    /// It refused to update the branch, which had moved while the hooks were running.
    BranchMoved,
    /// It made no commit for any other reason, such as a hook that refused.
    Failed,
}

/// Commits the selected files on a branch, with the hooks running in a scratch worktree.
pub(super) async fn commit_in_scratch_worktree(
    request: &CommitRequest<'_>,
    branch_ref: &str,
    run_git: impl AsyncFnOnce(Command) -> GitExit,
) -> Result<Outcome> {
    let git = &request.selection.checkout().git;
    let (baseline, worktree) = prepare_worktree(request, branch_ref)?;

    let outcome = stage_and_commit(request, &baseline, worktree, run_git).await;

    // Otherwise the agent's files would stay staged, and end up in someone else's commit.
    if !matches!(outcome, Ok(Outcome::Committed(_)))
        && let Err(error) = baseline.reset_index(git, baseline.files)
    {
        request.reporter.report(&Notice::StillStaged(error));
    }
    outcome
}

/// Runs `git commit` in the worktree, and then updates the checkout with whatever the hooks have changed.
async fn stage_and_commit(
    request: &CommitRequest<'_>,
    baseline: &Baseline<'_>,
    worktree: PreparedWorktree,
    run_git: impl AsyncFnOnce(Command) -> GitExit,
) -> Result<Outcome> {
    let git = &request.selection.checkout().git;

    // Unless the files are staged first, the index would undo the commit as soon as the branch moves.
    if let Err(error) = git.reset_index(&baseline.tree, baseline.files) {
        worktree.release();
        return Err(error.into());
    }

    let reflog_length = worktree.git().reflog("HEAD")?.len();
    let exit = run_git(git_command::for_scratch_worktree(request, &worktree)?).await;

    let outcome = match classify_attempt(git, worktree.git(), baseline, exit, reflog_length)? {
        Attempt::Committed { first, last } => accept_commits(request, baseline, &first, &last).map(Outcome::Committed),
        Attempt::BranchMoved => Err(CommitError::BranchMoved),
        Attempt::Failed => Ok(Outcome::Failed(exit)),
    };

    // The hooks may have changed files even if nothing was committed, as a formatter does before it refuses.
    let committed = match &outcome {
        Ok(Outcome::Committed(commit)) => commit.files.as_slice(),
        _ => &[],
    };
    let update = apply_hook_changes(git, worktree.git(), baseline, exit, committed);
    report_missing_hook_changes(request, update);

    // A hook may have failed because it needs a file that only the checkout has.
    if let Ok(Outcome::Failed(_)) = outcome {
        for note in worktree.describe_missing() {
            request.reporter.report(&Notice::ScratchWorktree(note));
        }
    }

    // Releasing the worktree lets the next commit reuse it.
    if !may_have_running_hooks(exit) {
        worktree.release();
    }
    outcome
}

/// Works out what `git commit` did. `reflog_length` is how long the scratch worktree's reflog was beforehand.
fn classify_attempt(
    git: &Git,
    scratch: &Git,
    baseline: &Baseline<'_>,
    exit: GitExit,
    reflog_length: usize,
) -> Result<Attempt> {
    if exit == GitExit::FATAL && git.resolve(baseline.branch_ref)? != baseline.tip {
        return Ok(Attempt::BranchMoved);
    }
    if exit != GitExit::SUCCESS {
        return Ok(Attempt::Failed);
    }

    let commits = list_new_commits(scratch, reflog_length)?;
    Ok(match (commits.first(), commits.last()) {
        (Some(first), Some(last)) => Attempt::Committed {
            first: first.clone(),
            last: last.clone(),
        },
        _ => Attempt::Failed,
    })
}

/// Brings the hooks' changes into the checkout. Returns the files that were skipped because they've also changed there.
fn apply_hook_changes(
    git: &Git,
    scratch: &Git,
    baseline: &Baseline<'_>,
    exit: GitExit,
    committed: &[RepoPath],
) -> Result<Vec<RepoPath>, GitError> {
    let after_hooks = if may_have_running_hooks(exit) {
        // Their changes may be half written, so we act as if they had made none.
        baseline.tree.clone()
    } else {
        baseline.snapshot_worktree(scratch, committed)?
    };
    baseline.update_checkout(git, &after_hooks, committed)
}

/// Returns whether hooks may still be writing to the worktree. They can outlive a git that was killed.
fn may_have_running_hooks(exit: GitExit) -> bool {
    !matches!(exit, GitExit::Code(_))
}

/// Records the state of the checkout, and puts the commit's tree into a scratch worktree.
fn prepare_worktree<'a>(request: &CommitRequest<'a>, branch_ref: &'a str) -> Result<(Baseline<'a>, PreparedWorktree)> {
    let selection = request.selection;
    let checkout = selection.checkout();
    let scratch = ScratchSettings::from_settings(request.settings);
    let interrupt = Interrupt::after(request.settings.duration(LAND_TIMEOUT));

    for _ in 0..MAX_ATTEMPTS {
        let baseline = Baseline {
            branch_ref,
            tip: checkout.git.resolve(branch_ref)?,
            index: checkout.git.write_tree()?,
            tree: selection.write_tree()?,
            files: selection.files(),
            removed: &selection.changes().removed,
        };
        let contents = Contents {
            head: branch_ref,
            tree: &baseline.tree,
            setup: None,
        };
        let worktree = PreparedWorktree::new(checkout, &Purpose::Hooks, contents, &scratch, &interrupt)?;

        if checkout.git.resolve(branch_ref)? == baseline.tip {
            return Ok((baseline, worktree));
        }

        // The worktree lacks the new commit's changes, so committing it would undo them.
        tracing::info!("starting over, because the branch moved while the scratch worktree was being prepared");
        worktree.release();
    }
    Err(CommitError::BranchMoved)
}

/// Lists the commits made in a worktree since its reflog had `earlier_length` entries, oldest first. There can be
/// several, because a post-commit hook may have added to ours or amended it.
fn list_new_commits(git: &Git, earlier_length: usize) -> Result<Vec<CommitId>> {
    let new_entries = git.reflog("HEAD")?.into_iter().rev().skip(earlier_length);

    Ok(new_entries
        .filter(|(_, reason)| reason.starts_with("commit"))
        .map(|(commit, _)| commit)
        .collect())
}

/// Accepts the commits from `first` to `last`, or takes them off the branch if they would undo someone else's.
fn accept_commits(
    request: &CommitRequest<'_>,
    baseline: &Baseline<'_>,
    first: &CommitId,
    last: &CommitId,
) -> Result<NewCommit> {
    let git = &request.selection.checkout().git;
    let branch_ref = baseline.branch_ref;

    // Git commits on top of wherever the branch was when it started, which may be newer than our worktree.
    let parent = git.parent_of(first)?;
    if parent != baseline.tip {
        git.compare_and_swap(branch_ref, last, &parent, UNDO_REASON)?;
        return Err(CommitError::BranchMoved);
    }

    if git.symbolic_ref("HEAD")?.as_deref() == Some(branch_ref) {
        add_to_reflog(git, last)?;
    } else {
        request.reporter.report(&Notice::BranchSwitched(branch_ref.to_owned()));
    }

    // A post-commit hook may have replaced our commit, or added its own on top.
    let was_amended = !git.is_ancestor(first, last)?;
    let id = if was_amended { last } else { first };
    Ok(NewCommit {
        id: id.clone(),
        files: git.changed_paths(&parent, last)?,
        branch_ref: branch_ref.to_owned(),
        earlier_index: Some(baseline.index.clone()),
    })
}

/// Adds a commit to the reflog of the checkout's HEAD, as if it had been made there.
fn add_to_reflog(git: &Git, commit: &CommitId) -> Result<()> {
    let message = git.messages([commit])?;
    let reason = format!("commit: {}", message.lines().next().unwrap_or_default());

    // This fails if someone has committed since, and then the reflog has their commit.
    drop(git.compare_and_swap("HEAD", commit, commit, &reason));
    Ok(())
}

/// The commit has been made or refused by now, so a failure to update the checkout is only a notice.
fn report_missing_hook_changes(request: &CommitRequest<'_>, update: Result<Vec<RepoPath>, GitError>) {
    match update {
        Ok(skipped) if skipped.is_empty() => {}
        Ok(skipped) => request.reporter.report(&Notice::HookChangesSkipped(skipped)),
        Err(error) => request.reporter.report(&Notice::HookChangesFailed(error)),
    }
}

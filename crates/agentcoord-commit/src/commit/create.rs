//! Decides where a commit is made, and makes it in the checkout itself if no hook could do harm there.

use std::process::Command;

use agentcoord_git::RepoPath;

use super::git_command;
use super::hooked::commit_in_scratch_worktree;
use super::outcome::{GitExit, NewCommit, Outcome};
use super::request::CommitRequest;
use crate::branch::require_branch;
use crate::error::{CommitError, Result};
use crate::notice::Notice;

/// Commits the selected files on the current branch. The caller must keep other agents from committing in this checkout
/// in the meantime.
///
/// `run_git` runs the `git commit` command and waits for it, so that the caller can pass signals on to it.
pub async fn create_commit(
    request: &CommitRequest<'_>,
    run_git: impl AsyncFnOnce(Command) -> GitExit,
) -> Result<Outcome> {
    let branch_ref = require_branch(request.selection.checkout())?;

    if let Some(checked_tree) = request.checked_tree
        && request.selection.write_tree()? != *checked_tree
    {
        return Err(CommitError::ChangedSinceCheck);
    }

    request.selection.ensure_current()?;

    if needs_scratch_worktree(request)? {
        tracing::info!("committing in a scratch worktree");
        commit_in_scratch_worktree(request, &branch_ref, run_git).await
    } else {
        commit_in_checkout(request, branch_ref, run_git).await
    }
}

/// Returns whether a git hook could harm other agents' files, or the commit differs from what's on disk.
///
/// AgentCoord's own hook doesn't count, because it changes no files. A repository's first commit is always made in the
/// checkout, because there's nothing yet for a hook to restore.
fn needs_scratch_worktree(request: &CommitRequest<'_>) -> Result<bool> {
    let checkout = request.selection.checkout();
    let has_other_hooks = checkout.has_commit_hooks(|script| !(request.is_own_hook)(script))?;

    // Given the names of files, git commits what's on disk. That can't untrack one, or use a mode from the index.
    let changes = request.selection.changes();
    let is_on_disk = |path: &RepoPath| path.under(&checkout.root).symlink_metadata().is_ok();
    let differs_from_disk = !changes.modes.is_empty() || changes.removed.iter().any(is_on_disk);

    Ok((has_other_hooks || differs_from_disk) && checkout.git.find_head()?.is_some())
}

async fn commit_in_checkout(
    request: &CommitRequest<'_>,
    branch_ref: String,
    run_git: impl AsyncFnOnce(Command) -> GitExit,
) -> Result<Outcome> {
    let git = &request.selection.checkout().git;

    // The list of files can't have a fixed name, because an agent in another namespace may be committing here too.
    let temp_dir = request.selection.checkout().temp_dir()?;
    let command = git_command::for_checkout(request, temp_dir.path())?;

    // Each `git add` rewrites the whole index, which takes a second with a million files, so only new files are added.
    let new_files = git.files_outside_index(request.selection.files())?;
    git.add(&new_files)?;

    let exit = run_git(command).await;
    if exit != GitExit::SUCCESS {
        // Otherwise they'd end up in someone else's commit.
        if let Err(error) = git.reset_index("HEAD", &new_files) {
            request.reporter.report(&Notice::StillStaged(error));
        }
        return Ok(Outcome::Failed(exit));
    }

    // The commit exists now. An error would tell the agent to make it again, so we carry on wherever we can.
    let id = git.resolve_head()?;

    // A commit with modes that aren't on disk is made from a temporary index, so the real one has to catch up.
    if !request.selection.changes().modes.is_empty()
        && let Err(error) = git.reset_index("HEAD", request.selection.files())
    {
        request.reporter.report(&Notice::StillStaged(error));
    }

    let files = git.paths_touched_by([&id]).unwrap_or_else(|error| {
        tracing::info!("could not list the files of the new commit, so assuming the selected ones: {error}");
        request.selection.files().to_vec()
    });
    Ok(Outcome::Committed(NewCommit {
        id,
        files,
        branch_ref,
        earlier_index: None,
    }))
}

//! How `land` deals with the landings that were queued with `--no-wait`.

use agentcoord_git::Checkout;
use agentcoord_land::{Entry, Outcome, Queue, catch_up_branch, list_steps};

use super::follow::Follower;
use super::spawn::start_worker;
use super::view::{View, summarize};
use crate::commands::tasks::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::find_task;

/// Starts a new worker for each interrupted landing that came from this worktree, or from one that's been removed.
pub(super) async fn resume_interrupted(context: &Context, checkout: &Checkout, queue: &Queue) -> Result<(), CliError> {
    let _lock = Queue::lock_worktree(checkout)?;

    for (entry, _) in queue.pending_handoffs()? {
        let is_ours = entry.root == checkout.root || !entry.root.exists();
        if !is_ours || queue.has_worker(&entry.branch) {
            continue;
        }

        // The worker may have finished since the entry was read.
        if queue.find(&entry.branch)?.is_some_and(|entry| entry.outcome.is_none()) {
            context.note(&format!("resuming the interrupted landing of {}", entry.branch));
            start_worker(context, checkout, queue, &entry).await?;
            queue.set_interruption_reported(&entry.id, false)?;
        }
    }
    Ok(())
}

/// Waits for this worktree's landings in the order they were queued. Returns the first that doesn't land, if any.
///
/// `landed` is the command's result so far. It becomes a note if there's a failure to show instead.
pub(super) async fn wait_for_rest(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    landed: View,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    for (entry, _) in queue.pending_handoffs()? {
        if entry.root != checkout.root {
            continue;
        }

        let finished = follower.follow(&entry).await;
        if let Ok(Some((entry, Outcome::Landed { commit, .. }))) = &finished {
            // It's announced once the command has finished.
            catch_up(checkout, entry, commit);
            continue;
        }

        if let Some(line) = landed.summarize() {
            context.note(&line);
        }
        let Some((entry, outcome)) = finished? else {
            let position = queue.position(&entry)?;
            return Ok(View::waiting(entry.branch, entry.target.branch, position));
        };
        queue.mark_reported(&entry.id)?;
        return describe(context, checkout, queue, entry, outcome).await;
    }
    Ok(landed)
}

/// Builds the result for an entry. If it failed in the background, that includes the way back to its commits.
pub(super) async fn describe(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    entry: Entry,
    outcome: Outcome,
) -> Result<View, CliError> {
    let failure_notes = if let Outcome::CheckFailed(failure) = &outcome {
        failure.notes.as_slice()
    } else {
        &[]
    };
    for note in entry.notes.iter().chain(failure_notes) {
        context.note(note);
    }

    let steps = match (queue.find_handoff(&entry.id)?, &outcome) {
        (None, _) | (_, Outcome::Landed { .. }) => Vec::new(),
        (Some(handoff), _) => list_steps(&checkout.root, queue, &entry, &handoff)?,
    };
    let done = match &entry.completed_task {
        // The task may have been pruned since, which mustn't hide that the branch has landed.
        Some(task) => find_task(context, task).await.ok().map(OneTask::brief),
        None => None,
    };

    match View::finished(checkout, entry, outcome, done) {
        Ok(view) => Ok(view.with_steps(steps)),
        Err(error) => {
            let notes = [&error.notes[..], &steps].concat();
            Err(error.notes(notes))
        }
    }
}

/// Decides whether `land` queues the current branch again, after hearing how its earlier landing in the background
/// ended. `has_new_commits` says whether the agent has committed to it since.
pub(super) fn should_queue_again(
    context: &Context,
    checkout: &Checkout,
    entry: &Entry,
    outcome: &Outcome,
    has_new_commits: bool,
) -> Result<bool, CliError> {
    let should = match outcome {
        Outcome::Landed { .. } => has_new_commits,
        Outcome::Rewritten | Outcome::Cancelled => entry.is_rewritten(checkout)?,
        // Resolving it here would mix it up with any newer work.
        Outcome::Conflict(_) => !has_new_commits && checkout.git.uncommitted_files(&[])?.is_empty(),
        Outcome::CheckFailed(_) | Outcome::NothingToLand | Outcome::Error(_) => false,
    };

    if should && matches!(outcome, Outcome::Landed { .. }) {
        context.note(&summarize(entry, outcome));
    }
    Ok(should)
}

/// Moves a branch that has landed in the background, which is safe while the agent waits for this command.
pub(super) fn catch_up(checkout: &Checkout, entry: &Entry, landed: &agentcoord_git::CommitId) {
    // The branch has landed either way, and only its new commits will land next time.
    if let Err(error) = catch_up_branch(checkout, entry, landed) {
        tracing::info!("{} wasn't moved to the commit that landed: {error}", entry.branch);
    }
}

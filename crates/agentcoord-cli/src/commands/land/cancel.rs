//! `land --cancel`: withdraws a submission, or stops waiting for a run's pull request.

use agentcoord_git::Operation;
use agentcoord_land::{LandContext, Submission, Withdrawal};
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::follow::Follower;
use super::view::View;
use crate::operations::land_workers::resume_interrupted;

/// Withdraws a submission, and waits to find out whether that was in time.
pub(super) async fn cancel(
    context: &Context,
    queue: LandContext<'_>,
    run: Option<&str>,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    let chosen = choose_submission(queue, run).await?;
    queue.withdraw(&chosen.id, Withdrawal::Cancelled).await?;

    let mut ended = follower.follow(&chosen.id).await;
    if ended.as_ref().is_err_and(|error| error.exit == Exit::Failed) {
        // Its worker was killed, perhaps while it was moving the target. A new one finds out whether it's too late.
        resume_interrupted(context, queue).await?;
        ended = follower.follow(&chosen.id).await;
    }
    let view = follower.show(ended?).await?.requested_here();

    if let Some(request) = queue.find_open_pull_request(&chosen.branch)? {
        queue.forget_pull_request(&chosen.branch)?;
        let close = format!("gh pr close {}", shell_quote(&request.link));
        context.note(&format!("its pull request stays open until you close it: {close}"));
    }

    // Aborting it would discard whatever has been edited since the conflict.
    if let Some(operation @ (Operation::Rebase | Operation::Merge)) = queue.checkout.operation_in_progress() {
        context.note(&format!(
            "a {operation} is still in progress here; to give it up, run `git {operation} --abort`"
        ));
    }
    Ok(view)
}

async fn choose_submission(queue: LandContext<'_>, run: Option<&str>) -> Result<Submission, CliError> {
    if run.is_none()
        && let Some(own) = find_own_submission(queue).await?
    {
        return Ok(own);
    }

    let message = match run {
        Some(branch) => format!("{branch} isn't a run with an open pull request"),
        None => "this worktree has no branch in the merge queue".to_owned(),
    };
    find_run_in_review(queue, run)?.ok_or_else(|| CliError::new(Exit::NotFound, "NOT_FOUND", message))
}

/// Finds the current branch's submission, or else the latest one from this worktree. One that's still in the queue
/// takes priority over one that has failed.
async fn find_own_submission(queue: LandContext<'_>) -> Result<Option<Submission>, CliError> {
    let branch = queue.checkout.git.current_branch()?;
    let is_current = |one: &Submission| Some(&one.branch) == branch.as_ref();

    let mut candidates = queue.list_outstanding().await?;
    candidates.extend(queue.queue.submissions()?.into_iter().filter(is_current));
    candidates.retain(|one| one.state.is_open() || one.state.is_failed());

    // Among equals, `max_by_key` returns the last, which is the latest.
    let chosen = candidates
        .into_iter()
        .max_by_key(|one| (is_current(one), one.state.is_open()));
    Ok(chosen)
}

/// Finds the latest submission of a run that has an open pull request: the run with this branch, or else any that was
/// landed from this checkout.
fn find_run_in_review(queue: LandContext<'_>, branch: Option<&str>) -> Result<Option<Submission>, CliError> {
    let is_meant = |one: &Submission| match (&one.options.home, branch) {
        (Some(_), Some(branch)) => one.branch == branch,
        (Some(home), None) => home.root == queue.checkout.root,
        (None, _) => false,
    };

    for submission in queue.queue.submissions()?.into_iter().rev().filter(is_meant) {
        if queue.find_open_pull_request(&submission.branch)?.is_some() {
            return Ok(Some(submission));
        }
    }
    Ok(None)
}

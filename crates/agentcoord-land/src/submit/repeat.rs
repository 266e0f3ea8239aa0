//! Recognizes a request that repeats an earlier one, so that running `land` twice doesn't submit a branch twice.

use agentcoord_git::Git;

use super::committed::ensure_committed;
use super::intent::TaskChoice;
use super::request::Request;
use crate::context::LandContext;
use crate::error::Result;
use crate::submission::{LandingFailure, State, Submission};

/// Finds the submission that a request repeats, if it's still open or the agent has yet to see its outcome. `branch` is
/// the one that's checked out.
pub(super) fn find_repeated(
    context: LandContext<'_>,
    request: &Request,
    branch: Option<&str>,
) -> Result<Option<Submission>> {
    let Some(existing) = find_submission_of_head(context, branch)? else {
        return Ok(None);
    };
    let is_same_branch = branch == Some(existing.branch.as_str());

    let is_repeated = if existing.state.is_open() {
        // With other options or another task, the same branch becomes a new version. Another branch at the same commit,
        // such as the next task's, has no new version to offer.
        !is_same_branch || has_same_choices(request, &existing)
    } else {
        is_answered_by(&context.checkout.git, request, &existing)?
    };
    if !is_repeated {
        return Ok(None);
    }

    // An agent with uncommitted work would wrongly assume that the outcome covers that work too, unless it has only
    // come to wait.
    let is_only_waiting = request.may_only_wait && is_same_branch;
    if !is_only_waiting {
        ensure_committed(context.checkout, &request.options)?;
    }
    Ok(Some(existing))
}

/// Finds the latest submission of the commit at HEAD that came from this branch or this worktree.
fn find_submission_of_head(context: LandContext<'_>, branch: Option<&str>) -> Result<Option<Submission>> {
    let head = context.checkout.git.find_head()?;
    let is_ours = |one: &Submission| branch == Some(one.branch.as_str()) || one.root == context.checkout.root;

    let mut submissions = context.queue.submissions()?;
    submissions.retain(|one| is_ours(one) && !matches!(one.state, State::Replaced { .. }));
    Ok(submissions.into_iter().rfind(|one| head.as_ref() == Some(&one.tip)))
}

/// Returns whether the outcome of a finished submission answers a request, so that there's no need for another attempt.
fn is_answered_by(git: &Git, request: &Request, finished: &Submission) -> Result<bool> {
    // An agent that has seen the outcome and asks again wants another attempt.
    if finished.is_reported() {
        return Ok(false);
    }

    match &finished.state {
        // Someone may have taken the commit off the target since.
        State::Landed { commit, .. } => finished.target.contains(git, commit),
        // The failure is out of date if the agent now asks for something else, or the commits have landed after all.
        State::Failed(LandingFailure::CheckFailed(_) | LandingFailure::Error(_)) => {
            Ok(has_same_choices(request, finished) && finished.find_landing(git)?.is_none())
        }
        // Anything else is planned afresh. After a conflict, that starts the rebase in which the agent resolves it.
        _ => Ok(false),
    }
}

/// Returns whether a submission already has the task and all the flags that a request asks for.
fn has_same_choices(request: &Request, existing: &Submission) -> bool {
    let mut combined = existing.options.clone();
    combined.inherit(&request.options);
    let adds_flags = combined != existing.options;
    if adds_flags {
        return false;
    }

    match &request.task {
        TaskChoice::Named(key) => existing.is_for(key),
        TaskChoice::NoTask => existing.options.task.is_none(),
        TaskChoice::Default | TaskChoice::Assigned(_) => true,
    }
}

//! Submits the current branch, and decides which outcome the command shows and exits with.

use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord_caller::IfUnknown;
use agentcoord_land::{
    AutoMergeScope, LandContext, LandError, Options, Plan, Queue, Request, Seen, Submission, TaskChoice,
    describe_outcome,
};
use agentcoord_views::context::Context;
use agentcoord_views::error::{Attempt, CliError};
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::Render;

use super::args::Args;
use super::follow::Follower;
use super::view::View;
use crate::operations::checks::missing_check_error;
use crate::operations::land_workers::{resume_interrupted, start_worker};
use crate::operations::tasks::claimed::assigned_claim;

/// Even with `--wait 0`, it's worth a moment to learn of a conflict now rather than later.
const MIN_FETCH_TIME: Duration = Duration::from_secs(2);
/// One `land` submits its branch again if the outcome it finds is out of date, but not endlessly.
const MAX_SUBMISSIONS: usize = 5;

/// Submits the branch unless it's already in the queue, so an agent can simply repeat the command.
pub(super) async fn land(
    context: &Context,
    queue: LandContext<'_>,
    args: &Args,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    let request = build_request(context, args, follower.time_left()).await?;
    resume_interrupted(context, queue).await?;
    let attempt = Attempt::CheckedOut(args.flags());
    let mut has_submitted = false;

    for _ in 0..MAX_SUBMISSIONS {
        let lock = Queue::lock_worktree(queue.checkout)?;
        let submission = match queue.plan(request.clone()).await {
            Ok(Plan::Submit(draft)) => {
                for note in draft.notes() {
                    context.note(note);
                }
                // Attach first. Otherwise an early Ctrl-C would kill this process and leave the worker running.
                follower.attach(draft.id())?;
                let submission = draft.submit(queue).await.map_err(|error| attempt.explain(error))?;
                start_worker(context, queue, &submission).await?;
                has_submitted = true;
                submission
            }
            Ok(Plan::Existing(submission)) => *submission,
            Ok(Plan::Conflict(branch, conflicts)) => {
                return Ok(View::conflict(branch, queue.name_target()?, conflicts));
            }
            Ok(Plan::NothingToLand(branch)) => {
                drop(lock);
                return report_nothing_to_land(context, queue, args, branch, follower).await;
            }
            Ok(Plan::OnlyWait(reason)) => {
                drop(lock);
                return wait_without_submitting(context, queue, reason, follower).await;
            }
            Err(LandError::NoCheck) => return Err(missing_check_error(queue.checkout)),
            Err(error) => return Err(attempt.explain(error)),
        };
        drop(lock);

        if args.no_wait && !submission.is_settled {
            follower.attach(&submission.id)?;
            let position = queue.queue.position(&submission)?;
            return Ok(View::queued(submission, position, queue.is_on_task_branch()?));
        }

        let submission = follower.follow(&submission.id).await?;
        if queue.should_resubmit(&submission)? {
            continue;
        }

        let view = follower.show(submission).await?;
        if args.no_wait || view.exit() != Exit::Done {
            return Ok(view);
        }
        let others = queue.list_due(has_submitted).await?;
        return wait_for_others(context, queue, others, view, follower).await;
    }
    Err(attempt.explain(LandError::TargetKeepsMoving(queue.name_target()?)))
}

/// Handles a branch that has nothing new. The command still waits for the worktree's earlier submissions.
async fn report_nothing_to_land(
    context: &Context,
    queue: LandContext<'_>,
    args: &Args,
    branch: String,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    // The fetch may have shown that a push succeeded after all.
    resume_interrupted(context, queue).await?;

    let nothing = View::nothing(branch, queue.name_target()?);
    if args.no_wait {
        return Ok(nothing);
    }
    let others = queue.list_outstanding().await?;
    wait_for_others(context, queue, others, nothing, follower).await
}

/// Waits for the worktree's earlier submissions, when the current work can't be submitted for the given reason.
async fn wait_without_submitting(
    context: &Context,
    queue: LandContext<'_>,
    reason: LandError,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    resume_interrupted(context, queue).await?;

    let nothing = View::nothing(String::new(), queue.name_target()?);
    let others = queue.list_outstanding().await?;
    let view = wait_for_others(context, queue, others, nothing, follower).await?;

    // If none of them had an outcome to show, all that's left to report is why nothing was submitted.
    if view.exit() == Exit::Done && !view.has_landed_or_is_queued() {
        return Err(reason.into());
    }
    if matches!(reason, LandError::Uncommitted { .. } | LandError::WorkSetAside(_)) {
        context.note(&format!("the current branch wasn't queued, because {reason}"));
    }
    Ok(view)
}

async fn build_request(context: &Context, args: &Args, time_left: Duration) -> Result<Request, CliError> {
    let caller = context.invocation().find_caller(IfUnknown::Register).await?;
    let assigned = caller
        .as_ref()
        .and_then(|caller| assigned_claim(context, &caller.session));
    let task = choose_task(context, args, assigned).await?;
    let says_work_is_finished = args.no_wait || args.next || args.task.is_some();

    Ok(Request {
        caller,
        task,
        options: Options {
            is_squashed: args.squash,
            uses_pull_request: args.pr,
            keeps_removed: args.keep_removed,
            is_background: args.no_wait,
            auto_merge: AutoMergeScope::of(context.settings()),
            ..Options::default()
        },
        may_revert: args.allow_revert,
        may_only_wait: !says_work_is_finished,
        max_fetch_time: time_left.max(MIN_FETCH_TIME),
    })
}

/// Decides which task the landing will complete. `assigned` is the claim that `tasks work` started the caller for.
async fn choose_task(
    context: &Context,
    args: &Args,
    assigned: Option<(String, Token)>,
) -> Result<TaskChoice, CliError> {
    let named = match &args.task {
        Some(typed) => Some(find_task(context, typed).await?.task.key),
        None => None,
    };
    if args.no_task {
        return Ok(TaskChoice::NoTask);
    }

    match (named, assigned) {
        (None, None) => Ok(TaskChoice::Default),
        (Some(named), None) => Ok(TaskChoice::Named(named)),
        (Some(named), Some((key, _))) if named != key => Ok(TaskChoice::Named(named)),
        (_, Some((key, token))) => {
            // The worker may have claimed the same task again since, and that later claim isn't ours to complete.
            let current_token = find_task(context, &key).await?.task.token;
            if current_token.is_none_or(|current| current == token) {
                Ok(TaskChoice::Assigned(key))
            } else {
                Ok(TaskChoice::NoTask)
            }
        }
    }
}

/// Waits for the worktree's other submissions. `view` is the command's result so far, and the first submission that
/// doesn't land replaces it.
async fn wait_for_others(
    context: &Context,
    queue: LandContext<'_>,
    others: Vec<Submission>,
    mut view: View,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    for earlier in others {
        let earlier = follower.follow(&earlier.id).await?;
        if earlier.is_side_note(view.has_landed_or_is_queued()) {
            if earlier.seen == Seen::Nothing {
                for line in std::iter::once(&describe_outcome(&earlier)).chain(&earlier.notes) {
                    context.note(line);
                }
            }
            // The agent is expected to have moved on, so a branch that stays where it is needs no explanation.
            queue.acknowledge(&earlier)?;
            continue;
        }

        if let Some(line) = view.summarize() {
            context.note(&line);
        }
        view = follower.show(earlier).await?;
        if view.exit() != Exit::Done {
            break;
        }
    }
    Ok(view)
}

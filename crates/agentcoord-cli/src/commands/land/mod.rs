//! `land`: the command-line interface to the merge queue in `agentcoord-land`.
//!
//! A separate process lands each branch ([`worker`]), because coding agents kill slow commands. This command queues the
//! branch, starts that process, waits for it, and shows the outcome. With `--no-wait` it returns once the process has
//! started, and whatever the agent runs next shows the outcome.

mod background;
mod follow;
mod handoff;
mod interruption;
pub(crate) mod listing;
mod older;
mod project;
pub(crate) mod recording;
mod spawn;
mod submit;
pub(crate) mod view;
pub(crate) mod worker;

use std::time::Duration;

use agentcoord::duration;
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord_caller::IfUnknown;
use agentcoord_caller::variables::TASK_ID;
use agentcoord_git::Checkout;
use agentcoord_land::{AutoMergeScope, Entry, LandError, Options, Outcome, Queue};
use tokio::time::Instant;

use self::background::{catch_up, describe, resume_interrupted, should_queue_again, wait_for_rest};
use self::follow::Follower;
use self::older::finish_older_landing;
use self::spawn::restart_worker;
use self::submit::{DefaultTask, Mode, Submitted, submit};
pub(crate) use self::view::View;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::tasks::next::claim_next_task;
use crate::output::{self, Colour, Format, Page, Render};

/// The default wait in a coding agent's shell.
const AGENT_WAIT: Duration = Duration::from_secs(50);
/// A worker stops at once, unless it has to find out what became of a push.
const CANCEL_WAIT: Duration = Duration::from_secs(90);
/// One `land` queues its branch again if the outcome it finds is out of date, but not endlessly.
const MAX_SUBMISSIONS: usize = 5;

/// What to land, and how long to wait for it.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Run this in the branch's worktree, and run it again after fixing a conflict or a failed check. The \
        `check` command runs on the merged result, exactly as it will appear on main. If there's nothing new \
        to land, the command waits for the branches that you queued with --no-wait. Exit codes: 0 landed (or queued, \
        with --no-wait), 5 refused, 6 still in the queue, 8 check failed, 11 cancelled, 12 conflict."
)]
pub(crate) struct Args {
    /// Squash the branch into a single commit
    #[arg(long)]
    squash: bool,
    /// Land through a pull request, using `gh`, for remotes that don't allow pushes to the main branch
    #[arg(long)]
    pr: bool,
    /// Return after this long, and let the landing continue in the background [default: 50s in an agent's shell,
    /// otherwise no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
    /// Queue the branch and return immediately. After it lands or fails, your next `agentcoord` command reports the
    /// outcome
    #[arg(long, conflicts_with = "wait")]
    no_wait: bool,
    /// Also complete this task [default: your claimed task, if you have exactly one]
    #[arg(long, value_name = "ID")]
    task: Option<String>,
    /// Claim and show the next task afterward
    #[arg(long)]
    next: bool,
    /// Remove this worktree's branch from the merge queue
    #[arg(long, conflicts_with_all = ["squash", "pr", "wait", "no_wait", "task", "next"])]
    cancel: bool,
}

/// Lands this worktree's branch.
///
/// # Errors
/// `REFUSED` if this worktree has no branch that's ready to land; `NOT_FOUND` if no check is configured; or any error
/// from the worker.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let checkout = Checkout::discover(&context.settings().cwd)?;
    let default_wait = if args.cancel {
        Some(CANCEL_WAIT)
    } else {
        context.settings().is_agent().then_some(AGENT_WAIT)
    };
    let deadline = args
        .wait
        .or(default_wait)
        .and_then(|wait| Instant::now().checked_add(wait));
    if let Some(view) = finish_older_landing(context.settings(), &checkout, args.cancel, deadline).await? {
        return Ok(view);
    }

    let queue = Queue::open(&checkout, context.settings().value(LAND_ONTO))?;
    let mut follower = Follower::new(context, &checkout, &queue, deadline);
    if args.cancel {
        let result = cancel(context, &checkout, &queue, &mut follower).await;
        return follower.settle(result).await;
    }

    let options = Options {
        is_squashed: args.squash,
        uses_pull_request: args.pr,
        task: args.task,
        auto_merge: AutoMergeScope::of(context.settings()),
    };

    let mode = if args.no_wait {
        Mode::Background
    } else {
        Mode::Foreground
    };

    resume_interrupted(context, &checkout, &queue).await?;
    let result = match land(context, &checkout, &queue, options, mode, &mut follower).await {
        Ok(view) if mode == Mode::Foreground && view.exit() == Exit::Done => {
            wait_for_rest(context, &checkout, &queue, view, &mut follower).await
        }
        result => result,
    };
    let mut view = follower.settle(result).await?;

    report_other_branches(context, &checkout, &queue, view.branch())?;
    if args.next && view.has_landed_or_is_queued() {
        let claim = async {
            let caller = context.invocation().caller(IfUnknown::Register).await?;
            claim_next_task(context, &caller).await
        };
        match claim.await {
            // It's too late for Ctrl-C now, because the agent has to hear about its new task.
            Ok(task) => view.set_next(task.into()),
            Err(error) => return follower.settle(Err(error)).await,
        }
    }
    tell_worker_why(context, &view);
    Ok(view)
}

/// Under `tasks work`, repeats a failure's first line on stderr, which is where the worker looks for the reason.
fn tell_worker_why(context: &Context, view: &View) {
    let is_in_worker = context.invocation().environment().variable(TASK_ID).is_some();
    if !is_in_worker || view.exit() == Exit::Done || context.options().format != Format::Table {
        return;
    }

    let mut page = Page::of_terminal(Colour::Never);
    view.table(&mut page);
    if let Some(line) = page.finish().lines().next() {
        output::complain(&format!("{line}\n"));
    }
}

async fn land(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    mut options: Options,
    mode: Mode,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    let mut earlier_success = None;
    let mut default_task = DefaultTask::OnlyClaimed;

    for _ in 0..MAX_SUBMISSIONS {
        let entry = match submit(context, checkout, queue, options.clone(), default_task, mode, follower).await? {
            Submitted::Queued(entry) => entry,
            Submitted::NothingToLand(view) => return Ok(earlier_success.unwrap_or(view)),
            Submitted::Conflict(view) => return Ok(view),
        };
        follower.attach(&entry)?;

        let handoff = queue.find_handoff(&entry.id)?;
        if mode == Mode::Background && entry.outcome.is_none() {
            if !entry.is_rewritten(checkout)? {
                let position = queue.position(&entry)?;
                return Ok(View::queued(*entry, handoff.and_then(|handoff| handoff.task), position));
            }
            // The old version won't land, so don't wait for its check.
            queue.request_cancel(&entry.branch)?;
        }

        // Commits that are made while we wait weren't part of this request.
        let requested = checkout.git.find_head()?;
        let was_here = checkout.git.current_branch()?.as_ref() == Some(&entry.branch);

        let Some((entry, outcome)) = follower.follow(&entry).await? else {
            let position = queue.position(&entry)?;
            return Ok(View::waiting(entry.branch, entry.target.branch, position));
        };
        let is_here = checkout.git.current_branch()?.as_ref() == Some(&entry.branch);
        queue.mark_reported(&entry.id)?;

        let is_for_older_commit = was_here && requested.as_ref() != Some(&entry.tip);
        if handoff.is_some() || outcome == Outcome::Cancelled && mode == Mode::Background {
            if is_here && should_queue_again(context, checkout, &entry, &outcome, is_for_older_commit)? {
                if matches!(outcome, Outcome::Landed { .. }) {
                    earlier_success = Some(describe(context, checkout, queue, entry, outcome).await?);
                }
                continue;
            }
            if let Outcome::Landed { commit, .. } = &outcome {
                catch_up(checkout, &entry, commit);
            } else if is_here && is_for_older_commit {
                // They could be the fix or the next task's work, and only the agent knows which.
                context.note(&format!(
                    "your newer commits on {} haven't been queued. If they fix this failure, skip to the step that \
                     queues the branch again",
                    entry.branch
                ));
            }
            return describe(context, checkout, queue, entry, outcome).await;
        }

        match &outcome {
            Outcome::Landed { commit, .. } if is_here && is_for_older_commit && requested.as_ref() != Some(commit) => {
                context.note(&format!(
                    "{} landed up to {}; it has changed since",
                    entry.branch,
                    entry.tip.short()
                ));

                // The new commits may be a fix for that task, rather than the work for one that was claimed since.
                if let Some(task) = &entry.completed_task {
                    options.task.take_if(|named| task.starts_with(named.as_str()));
                    default_task = DefaultTask::None;
                    context.note("these commits don't complete another task unless you name it with --task");
                }
                earlier_success = Some(describe(context, checkout, queue, entry, outcome).await?);
            }
            Outcome::CheckFailed(_) | Outcome::NothingToLand if is_here && is_for_older_commit => {
                options.task = options.task.or(entry.options.task);
            }
            Outcome::Rewritten if is_here => {
                context.note(&format!(
                    "{} was rewritten, so {} didn't land",
                    entry.branch,
                    entry.tip.short()
                ));
            }
            Outcome::Conflict(_) if is_here => {}
            _ => return describe(context, checkout, queue, entry, outcome).await,
        }
    }
    Err(LandError::TargetKeepsMoving("the target".to_owned()).into())
}

/// Mentions what has become of the other branches that were queued from this worktree.
fn report_other_branches(context: &Context, checkout: &Checkout, queue: &Queue, shown: &str) -> Result<(), CliError> {
    for entry in queue
        .entries()?
        .iter()
        .filter(|entry| entry.root == checkout.root && entry.branch != shown)
    {
        let Some(outcome) = entry.unreported_outcome() else {
            continue;
        };
        // Those are announced after every command.
        if queue.find_handoff(&entry.id)?.is_some() {
            continue;
        }

        context.note(&view::summarize(entry, outcome));
        for note in &entry.notes {
            context.note(note);
        }
        queue.mark_reported(&entry.id)?;
    }
    Ok(())
}

/// Cancels the current branch's landing, or else the latest one from this worktree.
async fn cancel(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    follower: &mut Follower<'_>,
) -> Result<View, CliError> {
    let lock = Queue::lock_worktree(checkout)?;
    let branch = checkout.git.current_branch()?;

    let is_current = |entry: &Entry| Some(&entry.branch) == branch.as_ref();
    let mut pending = queue.entries()?;
    pending.retain(|entry| entry.outcome.is_none() && (is_current(entry) || entry.root == checkout.root));
    let Some(entry) = pending.into_iter().max_by_key(is_current) else {
        return Err(CliError::new(
            Exit::NotFound,
            "NOT_FOUND",
            "this worktree has no branch in the merge queue",
        ));
    };

    queue.request_cancel(&entry.branch)?;
    drop(lock);

    let mut finished = follower.follow(&entry).await;
    if finished.as_ref().is_err_and(|error| error.exit == Exit::Failed) {
        // Its worker was killed, perhaps after the branch had landed. A new one finds out.
        restart_worker(context, checkout, queue, &entry).await?;
        finished = follower.follow(&entry).await;
    }

    let Some((entry, outcome)) = finished? else {
        let position = queue.position(&entry)?;
        return Ok(View::waiting(entry.branch, entry.target.branch, position));
    };
    queue.mark_reported(&entry.id)?;

    match outcome {
        Outcome::Landed { .. } => describe(context, checkout, queue, entry, outcome).await,
        _ => {
            for note in &entry.notes {
                context.note(note);
            }
            Ok(View::cancelled_on_request(entry.branch, entry.target.branch))
        }
    }
}

//! `land`: the command-line interface to the merge queue in `agentcoord-land`.
//!
//! A separate process lands each submission ([`worker`]), because coding agents kill slow commands. This command submits
//! the branch, starts that process, waits for it, and shows the outcome. With `--no-wait` it skips the wait, and whatever
//! the agent runs next shows the outcome.

mod args;
mod cancel;
mod follow;
mod interruption;
mod run;
mod submit;
pub(crate) mod view;
pub(crate) mod worker;

use std::time::Duration;

use agentcoord::core::agent::Agent;
use agentcoord::monitoring::location::AgentLocation;
use agentcoord_caller::variables::{TASK_ID, TEAM};
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_land::{LandContext, NextClaim};
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::{CliError, Next};
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::agents::{AgentScope, list_agents};
use agentcoord_views::operations::landings::Repository;
use agentcoord_views::operations::runs::list_waiting_runs;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::{Colour, Format, IntoAnswer, Render};
use tokio::time::Instant;

use self::cancel::cancel;
use self::follow::Follower;
use self::run::land_run;
use self::submit::land;
use crate::commands::Running;
use crate::commands::tasks::view::MaybeTask;
use crate::operations::tasks::claimed::list_own_claims;
use crate::operations::tasks::next::{ClaimOutcome, claim_next_task};
use crate::terminal;
use crate::terminal::create_page;

pub(crate) use self::args::Args;
pub(crate) use self::view::View;

/// The default wait in a coding agent's shell.
const AGENT_WAIT: Duration = Duration::from_secs(50);
/// A worker stops at once, unless it has to find out what became of a push.
const CANCEL_WAIT: Duration = Duration::from_secs(90);

/// Lands a team's run with the default options, for the dashboard.
pub(crate) fn start_landing_run<'a>(context: &'a Context, branch: &str) -> Running<'a> {
    let args = Args {
        run: Some(branch.to_owned()),
        ..Args::default()
    };
    Box::pin(async move { Ok(run(context, args).await?.into_answer()) })
}

/// Lands this worktree's branch.
///
/// # Errors
/// `REFUSED` if this worktree has no branch that's ready to land; `NOT_FOUND` if no check is configured; or any error
/// from the worker.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if context.environment().variable(TEAM).is_some() {
        let message = "`agentcoord team` lands your work for you, so just finish your turn";
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    }

    let deadline = choose_wait(context, &args).and_then(|wait| Instant::now().checked_add(wait));

    let repository = Repository::open(context)?;
    let queue = repository.land_context(context);

    if let Some(branch) = &args.run
        && !args.cancel
    {
        return land_run(context, queue, branch, &args).await;
    }

    let mut follower = Follower::new(context, queue, deadline);
    let result = if args.cancel {
        cancel(context, queue, args.run.as_deref(), &mut follower).await
    } else {
        land(context, queue, &args, &mut follower).await
    };
    let mut view = match follower.settle(result).await {
        Ok(view) if view.has_landed_or_is_queued() || args.cancel => view,
        Err(error) if error.exit != Exit::Refused => return Err(error),
        // Nothing has landed from this worktree, so the person may have meant to land a team's run.
        result => mention_waiting_runs(context, &args, result).await?,
    };

    if view.has_landed_or_is_queued() && context.invocation().agent_name().is_none() && !args.no_task {
        mention_claims_in_worktree(context).await;
    }
    if view.had_nothing_to_land() && (args.next || args.task.is_some()) {
        context.note(
            "no task was completed or claimed. If yours needs no more changes, run `agentcoord tasks done ID`. For \
             another one, run `agentcoord tasks claim`",
        );
    }
    if args.next && view.has_landed_or_is_queued() {
        match move_to_next_task(context, queue).await {
            // It's too late for Ctrl-C now, because the agent has to hear about its new task.
            Ok(task) => view.set_next(task),
            Err(error) => {
                complain_with_summary(&view);
                return follower.settle(Err(error)).await;
            }
        }
    }
    tell_worker_why(context, &view);
    Ok(view)
}

/// Decides how long the command may wait. `None` means that there's no limit.
fn choose_wait(context: &Context, args: &Args) -> Option<Duration> {
    if args.wait.is_some() {
        args.wait
    } else if args.cancel {
        Some(CANCEL_WAIT)
    } else if args.no_wait || context.settings().is_agent() {
        Some(AGENT_WAIT)
    } else {
        None
    }
}

/// Tells a person about the team runs that are waiting for their review: in notes, or as an error's first next steps.
async fn mention_waiting_runs(
    context: &Context,
    args: &Args,
    mut result: Result<View, CliError>,
) -> Result<View, CliError> {
    if is_agent(context.settings()) {
        return result;
    }

    // Each step is inserted at the front, so going backward leaves them in order.
    for run in list_waiting_runs(context)
        .await
        .iter()
        .rev()
        .filter(|run| run.land_command.is_some())
    {
        let branch = shell_quote(&run.target);
        let command = args.flags().command_for_run(&run.target);
        match &mut result {
            Ok(_) => {
                context.note(&format!("{branch} is waiting for your review; to land it: {command}"));
            }
            Err(error) => error.next.insert(0, Next::new("to land the team's run", command)),
        }
    }
    result
}

/// Tells a person about any agent in this worktree that still has a task.
///
/// Someone who forgets `--as` in an agent's worktree would otherwise leave that agent's task open without noticing.
async fn mention_claims_in_worktree(context: &Context) {
    let settings = context.settings();
    let is_here =
        |agent: &Agent| AgentLocation::from_agent(agent).is_some_and(|place| place.directory == settings.root);
    if settings.is_agent() {
        return;
    }

    // This is only a hint, so failing to list the agents mustn't turn a successful landing into an error.
    let agents = list_agents(context, AgentScope::Live).await.unwrap_or_default();
    for Agent { name, .. } in agents.iter().filter(|agent| agent.tasks > 0 && is_here(agent)) {
        let name = shell_quote(name);
        context.note(&format!(
            "{name} works in this worktree, and still has a task; if you've just landed its work, run: \
             agentcoord --as {name} tasks done ID"
        ));
    }
}

/// Returns the task that the agent already has, or else claims one. Tasks that it has submitted don't count.
async fn move_to_next_task(context: &Context, queue: LandContext<'_>) -> Result<MaybeTask, CliError> {
    let caller = context.invocation().caller(IfUnknown::Register).await?;
    let mut submissions = queue.queue.submissions()?;
    submissions.retain(|one| one.state.is_open() || one.state.is_failed());

    let mut claims = list_own_claims(context, &caller.session).await?.into_iter();
    let outcome = match claims.find(|task| !submissions.iter().any(|one| one.is_for(&task.key))) {
        Some(held) => {
            NextClaim::record(context.settings(), &held);
            ClaimOutcome::describe(context, find_task(context, &held.key).await?).await?
        }
        None => claim_next_task(context, &caller).await?,
    };

    if queue.is_on_task_branch()? {
        MaybeTask::on_branch(outcome, queue, None, None).await
    } else {
        Ok(outcome.into())
    }
}

/// Under `tasks work`, repeats a failure's first line on stderr, which is where the worker looks for the reason.
fn tell_worker_why(context: &Context, view: &View) {
    let is_in_worker = context.invocation().environment().variable(TASK_ID).is_some();
    if is_in_worker && view.exit() != Exit::Done && context.options().format == Format::Table {
        complain_with_summary(view);
    }
}

/// Writes the first line of a report to stderr.
fn complain_with_summary(view: &View) {
    let mut page = create_page(Colour::Never);
    view.table(&mut page);
    if let Some(line) = page.finish().lines().next() {
        terminal::write_stderr(&format!("{line}\n"));
    }
}

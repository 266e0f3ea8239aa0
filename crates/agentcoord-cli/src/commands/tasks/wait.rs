//! `tasks wait`: waits for tasks to finish, and prints their results.

use std::time::{Duration, Instant};

use agentcoord::task::{OutcomeKind, TaskOutcome};
use agentcoord_caller::IfUnknown;
use agentcoord_hooks::{TaskActivity, track_tasks};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::resolve_task_ids;
use agentcoord_views::operations::tasks::titles::read_titles;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Page, Render, json};
use agentcoord_views::tasks::outcome_view::{OutcomeView, print_outcomes};
use serde::Serialize;

use crate::operations::waiting::interruptible;

/// Arguments for `tasks wait`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A failed attempt or a dead worker doesn't end the wait if the task will be retried. Text output shortens long results, \
but --json always has them in full. -o id prints the tasks that have finished.

Exit codes: 0 completed, 3 task not found or pruned, 6 not finished in time, 8 failed, 11 cancelled. A task that can \
never run, because a dependency failed or was cancelled, also counts as failed. So does one whose result was too large \
to store. With several tasks, the first one that didn't complete determines the code. With --any, only the tasks that \
have finished count.")]
pub(crate) struct Args {
    /// Task IDs, unique prefixes, or issue numbers such as '#42'
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    /// Return as soon as any of the tasks finishes
    #[arg(long)]
    any: bool,
    /// Give up after this long; 0 just prints the current outcomes [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    timeout: Option<Duration>,
}

/// The outcomes, in the order of the arguments.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<OutcomeView>,
    #[serde(skip)]
    exit: Exit,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        print_outcomes(&Vec::from_iter(&self.items), 0, page);
    }

    fn ids(&self) -> Vec<String> {
        let finished = self.items.iter().filter(|item| item.is_finished);
        finished.map(|item| item.id.clone()).collect()
    }

    fn lines(&self) -> Option<json::Lines> {
        json::lines(&self.items)
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}

/// Waits for the tasks, without registering an agent.
///
/// # Errors
/// `NOT_FOUND`, `INVALID` or `AMBIGUOUS` for a bad ID; `UNAVAILABLE` if the backend is down at the timeout.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let started = Instant::now();
    let timeout = args.timeout.unwrap_or(Duration::MAX);
    context.allow_backend_wait(timeout);
    let keys = resolve_task_ids(context, &args.ids).await?;

    let mut wait = context.connection().await?.wait_tasks(&keys);
    wait = wait.timeout(timeout.saturating_sub(started.elapsed()));
    if args.any {
        wait = wait.any();
    }

    let subject = count(keys.len() as u64, "task");
    let outcomes = interruptible(context, &subject, args.timeout, wait.into_future()).await;
    let outcomes = outcomes.map_err(explain_interruption)?;

    let finished = outcomes.iter().filter(|outcome| outcome.is_finished()).count();
    let has_timed_out = !timeout.is_zero() && finished < if args.any { 1 } else { outcomes.len() };
    leave_to_hooks(context, &outcomes, has_timed_out).await;

    let exit = exit_for(&outcomes, args.any);
    let mut items: Vec<OutcomeView> = outcomes.into_iter().map(OutcomeView::from).collect();

    let dependencies = items.iter().filter_map(|item| item.dependency.clone()).collect();
    let titles = read_titles(&context.store().await?, dependencies).await?;
    for item in &mut items {
        item.name_dependency(&titles);
    }
    Ok(View { items, exit })
}

/// Has a coding agent's hooks announce the results that it's still waiting for.
async fn leave_to_hooks(context: &Context, outcomes: &[TaskOutcome], has_timed_out: bool) {
    let activity = TaskActivity::Waited {
        outcomes,
        has_timed_out,
    };
    if let Ok(Some(caller)) = context.invocation().find_caller(IfUnknown::Fail).await
        && track_tasks(&context.settings().state_dir, &caller.session, activity)
        && has_timed_out
    {
        context.note("instead of waiting again, you can end your turn: you'll be woken by each result");
    }
}

fn explain_interruption(mut error: CliError) -> CliError {
    if matches!(error.exit, Exit::Signal(_)) {
        "stopped waiting; the tasks aren't affected".clone_into(&mut error.message);
    }
    error
}

fn exit_for(outcomes: &[TaskOutcome], any: bool) -> Exit {
    let is_satisfied = any && outcomes.iter().any(TaskOutcome::is_finished);
    let first_problem = outcomes.iter().find_map(|outcome| match outcome.kind {
        OutcomeKind::Completed { .. } => outcome.require_whole().is_err().then_some(Exit::CheckFailed),
        OutcomeKind::Unfinished { .. } if is_satisfied => None,
        OutcomeKind::Unfinished { .. } => Some(Exit::Nothing),
        OutcomeKind::Failed { .. } | OutcomeKind::Unreachable { .. } => Some(Exit::CheckFailed),
        OutcomeKind::Cancelled { .. } => Some(Exit::Expired),
        OutcomeKind::Pruned => Some(Exit::NotFound),
    });
    first_problem.unwrap_or(Exit::Done)
}

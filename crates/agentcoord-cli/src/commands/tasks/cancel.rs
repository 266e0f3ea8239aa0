//! `tasks cancel`.

use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_caller::IfUnknown;
use agentcoord_team::Dropped;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::feedback::{
    describe_dropped, drop_result, find_task_to_change, render_how_to_continue, require_person_outside_team,
};
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::operations::tasks::search::criteria::select_tags;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Answer, Fact, IntoAnswer, Page, Render, Tone};
use agentcoord_views::tasks::cancel::cancel_task;
use serde::Serialize;

use crate::operations::tasks::bulk;
use crate::process::Signals;
use crate::terminal::live::LiveRow;

/// Arguments for `tasks cancel`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    #[arg(required_unless_present_any = ["tags", "group", "error", "like"])]
    id: Option<String>,
    /// Cancel the failed and dead tasks whose error contains this text, in which `*` matches anything
    #[arg(long, value_name = "TEXT", value_parser = bulk::parse_filter, allow_hyphen_values = true, conflicts_with = "id")]
    error: Option<String>,
    /// Cancel the tasks with this tag, including unfinished ones unless you add --error or --like; repeat to match any
    /// of several
    #[arg(long = "tag", value_name = "TAG", value_parser = bulk::parse_filter, conflicts_with = "id")]
    tags: Vec<String>,
    /// Cancel the tasks in this group, including unfinished ones unless you add --error
    #[arg(long, value_name = "NAME", conflicts_with_all = ["id", "tags"])]
    group: Option<String>,
    /// Cancel this task, and the others that have failed in the same way within the last day
    #[arg(long, value_name = "ID", conflicts_with = "id")]
    like: Option<String>,
    /// Don't ask before cancelling the tasks that --error, --group, --like or --tag selects
    #[arg(long, short)]
    yes: bool,
    /// Why you're cancelling the task
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: Option<String>,
    /// If a team has finished the task, also revert it and its follow-ups on the run's branch
    /// (people only)
    #[arg(long, conflicts_with_all = ["tags", "group", "error", "like"])]
    revert: bool,
}

#[derive(Debug, Serialize)]
#[serde(transparent)]
struct DroppedView(Dropped);

impl Render for DroppedView {
    fn table(&self, page: &mut Page) {
        for line in describe_dropped(&self.0) {
            page.wrapped(Tone::Plain, "", &line);
        }
        if self.0.follow_up.is_some() {
            render_how_to_continue(&self.0.run, page);
        } else if self.0.successor.is_some() {
            let id = &self.0.task.id;
            page.hint("To have it done again", &format!("agentcoord tell {id} MESSAGE"));
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.0.task.id.clone()]
    }
}

/// Cancels the task, and notifies the agent that claimed it.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it has already finished and there's no `--revert`.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let Some(id) = &args.id else {
        return Ok(cancel_several(context, args).await?.into_answer());
    };
    let task = if args.revert {
        find_task_to_change(context, id).await?
    } else {
        find_task(context, id).await?.task
    };
    if args.revert {
        require_person_outside_team(context, "tasks cancel --revert")?;
        if task.status == TaskStatus::Completed {
            return Ok(revert(context, &task).await?.into_answer());
        }
    }

    let cancelled = cancel_task(context, &task, args.reason).await?;
    if args.revert {
        context.note("that task wasn't finished, so there's nothing to revert");
    }
    Ok(cancelled.into_answer())
}

async fn cancel_several(context: &Context, args: Args) -> Result<Fact, CliError> {
    let tags = select_tags(args.tags, args.group)?;
    let selection = bulk::select(context, tags, args.error.as_deref(), args.like.as_deref()).await?;
    let listing = selection.list_cancellable(&context.store().await?).await?;
    if !args.yes {
        bulk::confirm(context, "cancel", &listing.tasks)?;
    }

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;
    let mut cancelled = Vec::new();
    let outcome = connection
        .cancel_tasks(&actor, &selection, &listing, args.reason, &mut cancelled)
        .await;

    let summary = vec![format!("cancelled {}", count(cancelled.len() as u64, "task"))];
    match outcome {
        Ok(()) => Ok(Fact::from_lines(summary, [("cancelled", cancelled.clone().into())]).with_ids(cancelled)),
        // The backend may still be working through the list, so a count of zero would mislead.
        Err(error) if cancelled.is_empty() => Err(CliError::from(error)),
        Err(error) => Err(CliError::from(error).notes(summary)),
    }
}

async fn revert(context: &Context, task: &Task) -> Result<DroppedView, CliError> {
    let mut signals = Signals::catch_termination()?;
    let options = context.options();
    let _row =
        (!options.quiet).then(|| LiveRow::new(&format!("checking the run without {}", task.key), options.colour));

    let stop = async { _ = signals.next().await };
    drop_result(context, task, stop).await.map(DroppedView)
}

//! `tasks retry`.

use std::collections::HashSet;

use agentcoord::Error;
use agentcoord::core::op::Actor;
use agentcoord::core::task::RedriveTask;
use agentcoord::flow::{Retry, TaskSelection};
use agentcoord_caller::IfUnknown;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::{find_task, resolve_task_ids};
use agentcoord_views::operations::tasks::search::criteria::select_tags;
use agentcoord_views::output::text::{count, task_label};
use agentcoord_views::output::{Answer, IntoAnswer, Page, Render, Total, items};
use agentcoord_views::tasks::retry::{RetryFrom, retry_one, suggest_alternatives};
use agentcoord_views::tasks::view::{TaskView, build_grid};
use serde::Serialize;
use serde_json::json;

use crate::operations::tasks::bulk;

/// How many of the skipped tasks are explained. JSON has them all.
const MAX_LISTED_SKIPS: usize = 5;

/// Arguments for `tasks retry`.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(after_help = "\
A retry keeps the task's saved steps, and resumes at the call that failed. If an approval was denied, the task asks \
for it again with the same draft. If subtasks failed, they're retried. To redo more, use --from-step or --from-start. A retry also \
continues a task that was parked because its code had changed.

If a cleanup or a later step may have undone the saved steps, you have to choose --from-start, --from-step or --resume. \
A task whose key has passed to a newer task can't be retried at all. When you select tasks with a filter, such tasks are \
skipped.

If an ID or step is unknown, no task is retried. If a task can't be retried because it's unfinished or completed, the others are \
still retried, and the exit code is 5.

You can also retry a task that's blocked because one of its dependencies was deleted. The task then runs without that \
dependency.")]
pub(crate) struct Args {
    /// Task IDs, unique prefixes or labels
    #[arg(value_name = "ID", required_unless_present_any = ["dead", "tags", "group", "error", "like"])]
    ids: Vec<String>,
    /// Retry every dead task: those that ran out of attempts or lost too many workers
    #[arg(long, conflicts_with = "ids")]
    dead: bool,
    /// Retry the failed, dead and parked tasks whose error contains this text, in which `*` matches anything
    #[arg(long, value_name = "TEXT", value_parser = bulk::parse_filter, allow_hyphen_values = true, conflicts_with = "ids")]
    error: Option<String>,
    /// Retry this task, and the others that have failed in the same way within the last day
    #[arg(long, value_name = "ID", conflicts_with = "ids")]
    like: Option<String>,
    /// Don't ask before retrying the tasks that --error, --group, --like or --tag selects
    #[arg(long, short)]
    yes: bool,
    /// Retry the failed, dead and parked tasks with this tag, skipping rejected ones unless you add --error; repeat to match
    /// any of several
    #[arg(long = "tag", value_name = "TAG", conflicts_with = "ids")]
    tags: Vec<String>,
    /// Retry the failed, dead and parked tasks in this group, skipping rejected ones unless you add --error
    #[arg(long, value_name = "NAME", conflicts_with_all = ["ids", "tags"])]
    group: Option<String>,
    /// Forget the saved steps, and cancel the task's pending approval and unfinished subtasks. This also works on a
    /// task that's waiting for an approval, subtasks, a message or a timer
    #[arg(long)]
    from_start: bool,
    /// Like --from-start, but only forget this step or wait, and everything that was saved after it
    #[arg(long, value_name = "NAME", conflicts_with = "from_start")]
    from_step: Option<String>,
    /// Keep the saved steps even if they may have been undone, and run the one step that a replay has refused
    #[arg(long, conflicts_with_all = ["from_start", "from_step"])]
    resume: bool,
}

/// The tasks that were retried.
#[derive(Debug, Serialize)]
struct View {
    items: Vec<TaskView>,
    /// The selected tasks whose retry would have built on undone or outdated work.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skipped: Vec<Skipped>,
    /// Whether they were counted first, in which case there may be too many to list.
    #[serde(skip)]
    is_bulk: bool,
}

#[derive(Debug, Serialize)]
struct Skipped {
    id: String,
    reason: String,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.is_bulk || (self.items.is_empty() && !self.skipped.is_empty()) {
            page.line(format!("retried {}", count(self.items.len() as u64, "task")));
        } else {
            let grid = build_grid(&self.items, page.is_terminal()).or_line("no dead tasks");
            page.list(grid, Total::exactly(self.items.len()), "agentcoord tasks", None);
        }

        if !self.skipped.is_empty() {
            page.line(format!("skipped {}:", count(self.skipped.len() as u64, "task")));
        }
        for skipped in self.skipped.iter().take(MAX_LISTED_SKIPS) {
            page.line(format!("  {}", skipped.reason));
        }
    }

    items!(|task| task.id.clone());
}

/// Returns failed, cancelled or dead tasks to the queue, and resets their attempt counts.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, `WRONG_STATE` if one is unfinished or completed, or `REFUSED` if its retry would build
/// on undone or outdated work.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let [id] = args.ids.as_slice() else {
        let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
        return Ok(retry_several(context, &actor, args).await?.into_answer());
    };

    let from = match &args.from_step {
        Some(step) => RetryFrom::Step(step),
        None if args.from_start => RetryFrom::Start,
        None => RetryFrom::Failure { resume: args.resume },
    };
    Ok(retry_one(context, id, from).await?.into_answer())
}

/// Retries the selected tasks, or the ones that were named. A task that can't be retried doesn't stop the others.
async fn retry_several(context: &Context, actor: &Actor, args: Args) -> Result<View, CliError> {
    let is_bulk = if args.dead && args.error.is_none() && args.like.is_none() {
        // Scripts rely on `--dead` not asking, with or without `--tag`.
        false
    } else {
        args.ids.is_empty()
    };
    let tags = select_tags(args.tags.clone(), args.group.clone())?;
    let mut selection = bulk::select(context, tags, args.error.as_deref(), args.like.as_deref()).await?;
    if args.dead {
        selection = selection.dead();
    }
    let mut keys = if args.ids.is_empty() {
        choose_tasks(context, &selection, args.yes || !is_bulk).await?
    } else {
        resolve_task_ids(context, &args.ids).await?
    };
    let mut seen = HashSet::new();
    keys.retain(|key| seen.insert(key.clone()));

    // If any of them doesn't have the step, none is retried.
    let connection = context.connection().await?;
    let mut retries = Vec::new();
    for key in &keys {
        retries.push(match &args.from_step {
            Some(step) => Retry::Redo(key.clone(), connection.plan_redo(key, step).await?),
            None if args.from_start => Retry::Restart(key.clone()),
            None => Retry::Continue(RedriveTask {
                key: key.clone(),
                resume: args.resume,
            }),
        });
    }

    let mut items = Vec::new();
    let mut skipped = Vec::new();
    let mut errors = Vec::new();
    for (key, retry) in keys.iter().zip(retries) {
        let retried = if args.ids.is_empty() {
            connection.retry_if_selected(actor, &selection, retry).await
        } else {
            connection.retry_task(actor, retry).await.map(|()| true)
        };

        match retried {
            Ok(true) => items.push(find_task(context, key).await?.task.into()),
            Ok(false) => {}
            Err(error) if error.is_unsafe_retry() && args.ids.is_empty() => skipped.push(Skipped {
                id: key.clone(),
                reason: error.to_string(),
            }),
            Err(error) if error.is_unsafe_retry() => errors.push(error),
            Err(error @ (Error::WrongState { .. } | Error::NotFound { .. })) => errors.push(error),
            Err(error) => return Err(report_partial_retry(&error, &errors, &items)),
        }
    }

    let Some((first, others)) = errors.split_first() else {
        return Ok(View {
            items,
            skipped,
            is_bulk,
        });
    };
    let error = report_partial_retry(first, others, &items);
    match first {
        Error::WrongState { id, .. } => Err(suggest_alternatives(error, &find_task(context, id).await?.task)),
        _ => Err(error),
    }
}

/// Returns the tasks to retry, once the person has agreed.
async fn choose_tasks(
    context: &Context,
    selection: &TaskSelection,
    is_confirmed: bool,
) -> Result<Vec<String>, CliError> {
    let tasks = selection.list_retriable(&context.store().await?).await?;
    if !is_confirmed {
        bulk::confirm(context, "retry", &tasks)?;
    }
    Ok(tasks.into_iter().map(|task| task.key).collect())
}

/// Builds an error that also says what became of the other tasks.
fn report_partial_retry(cause: &Error, others: &[Error], retried: &[TaskView]) -> CliError {
    let mut notes: Vec<String> = others.iter().map(ToString::to_string).collect();
    let mut error = CliError::from(cause);
    error.details["other_errors"] = json!(notes);
    error.details["retried"] = retried.iter().map(|task| task.id.as_str()).collect();

    notes.push(format!("{} retried", count(retried.len() as u64, "task")));
    notes.extend(
        retried
            .iter()
            .map(|task| format!("  {}", task_label(&task.id, &task.title))),
    );
    error.notes(notes)
}

//! `tasks add`.

use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord::core::task::{CreateTasks, Task};
use agentcoord_caller::{IfUnknown, is_agent};
use agentcoord_hooks::{TaskActivity, track_tasks};
use agentcoord_system::quote::shell_quote;
use futures_util::future::try_join_all;

use super::fields::TaskFields;
use super::view::OneTask;
use crate::clock::moment::{self, Moment};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::runs::list_unfinished_runs;
use crate::operations::tasks::id::resolve_task_id;
use crate::operations::tasks::lookup::find_task;

/// Arguments for `tasks add`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    task: TaskFields,
    /// Block the task until this other task is completed (repeatable)
    #[arg(long, value_name = "ID")]
    depends_on: Vec<String>,
    /// Delay the task until a time (2026-01-31T12:00:00Z) or by a duration (2h)
    #[arg(long, value_name = "TIME|DURATION", value_parser = moment::parse_future, allow_hyphen_values = true)]
    not_before: Option<Moment>,
    /// Idempotency key; repeating the call with the same key returns the original task
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Add the task again if the one with this key has finished. With --rerun=queue, also update that task if it hasn't
    /// started, or queue this one behind it if it has
    #[arg(long, requires = "key", value_name = "MODE", value_parser = ["queue"], hide_possible_values = true)]
    #[arg(num_args = 0..=1, require_equals = true)]
    #[expect(clippy::option_option, reason = "that's how clap takes an optional value")]
    rerun: Option<Option<String>>,
}

/// Adds a task.
///
/// # Errors
/// `INVALID` for bad input, `NOT_FOUND` for an unknown dependency, or `REFUSED` if the key belongs to a different
/// request.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let mut task = args.task.into_task(context)?;
    match args.not_before {
        Some(Moment::At(at)) => task.not_before = Some(at.0),
        Some(Moment::Away(delay)) => task.delay = Some(delay),
        None => {}
    }

    let store = context.store().await?;
    let ids = args
        .depends_on
        .iter()
        .map(|typed| resolve_task_id(&store, "depends-on", typed));
    task.depends_on = store.tasks().keys(&try_join_all(ids).await?).await?;
    task.key = args.key;
    task.options_mut().rerun = args.rerun.is_some();
    task.options_mut().queue_rerun = args.rerun.flatten().is_some();

    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let body = CreateTasks::new(vec![task]);
    let created = context.connection().await?.create_tasks(&actor, body).await?;

    let key = created.items.first().map_or("", |task| &task.key);
    let is_duplicate = created.items.iter().any(|task| task.duplicate);
    if is_duplicate && store.task_records(&[key.to_owned()]).await?.iter().all(Option::is_none) {
        context.note("nothing was added, because the key still belongs to a task that has been pruned; use --rerun");
    }
    if let Actor::Session(session) = &actor {
        track_tasks(&context.settings().state_dir, session, TaskActivity::Added(key));
    }
    let added = find_task(context, key).await?;
    mention_running_teams(context, &added.task).await;
    Ok(OneTask::brief(added))
}

/// A team only takes the tasks that have its run's tag, and its idle agents would suggest otherwise.
async fn mention_running_teams(context: &Context, task: &Task) {
    let has_tag_of_run = task.tags.iter().any(|tag| is_plan_tag(tag)) || task.facts().target().is_some();
    if has_tag_of_run || is_agent(context.settings()) {
        return;
    }

    for run in list_unfinished_runs(context).await.iter().filter(|run| run.is_running) {
        let branch = shell_quote(&run.branch);
        context.note(&format!(
            "the team on {branch} won't take this task; to give it more work, run: agentcoord tell {branch} MESSAGE"
        ));
    }
}

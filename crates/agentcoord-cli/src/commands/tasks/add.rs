//! `tasks add`.

use agentcoord_views::clock::moment::{self, Moment};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::id::resolve_task_id;
use agentcoord_views::tasks::add::add_task;
use agentcoord_views::tasks::view::OneTask;
use futures_util::future::try_join_all;

use super::fields::TaskFields;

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

    add_task(context, task).await
}

//! `tasks find`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::tasks::view::OneTask;

/// Arguments for `tasks find`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The idempotency key, as it was passed to `tasks add --key`
    key: String,
}

/// Finds a task by its key.
///
/// # Errors
/// `NOT_FOUND` if no task has the key.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let found = context.store().await?.find_task_by_key(&args.key).await?;
    Ok(OneTask::brief(find_task(context, &found.key).await?))
}

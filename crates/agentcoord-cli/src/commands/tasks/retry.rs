//! `tasks retry`.

use agentcoord::core::task::RedriveTask;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::change_task;

/// Arguments for `tasks retry`.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "You can also retry a task that's blocked because one of its dependencies was deleted. The task then \
        runs without that dependency."
)]
pub(crate) struct Args {
    /// Task ID or unique prefix
    id: String,
}

/// Returns a failed, cancelled or dead task to the queue, and resets its attempt count.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it's unfinished or completed.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let task = change_task(context, &actor, &args.id, |key| RedriveTask { key }).await?;
    Ok(OneTask::brief(task))
}

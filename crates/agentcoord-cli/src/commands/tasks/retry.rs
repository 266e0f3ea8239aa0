//! `tasks retry`.

use agentcoord::core::task::RedriveTask;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::change_task;

/// Which task.
#[derive(Debug, clap::Args)]
#[group(skip)]
#[command(
    after_help = "If a blocked task depends on one that has been deleted, this lets it run without that dependency."
)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
}

/// Puts a failed, cancelled or dead task back into the queue. All its attempts are available again.
///
/// # Errors
/// `NOT_FOUND`; `WRONG_STATE` when it has not ended or is completed.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let task = change_task(context, &actor, &args.id, |key| RedriveTask { key }).await?;
    Ok(OneTask::brief(task))
}

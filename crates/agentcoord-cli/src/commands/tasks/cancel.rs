//! `tasks cancel`.

use agentcoord::core::task::CancelTask;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::change_task;

/// Arguments for `tasks cancel`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Task ID, unique prefix or label
    id: String,
    /// Why you're cancelling the task
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: Option<String>,
}

/// Cancels the task, and notifies the agent that claimed it.
///
/// # Errors
/// `NOT_FOUND` for an unknown task, or `WRONG_STATE` if it has already finished.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let task = change_task(context, &actor, &args.id, |key| CancelTask {
        key,
        reason: args.reason,
    })
    .await?;
    Ok(OneTask::brief(task))
}

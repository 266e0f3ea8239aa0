//! `tasks cancel`.

use agentcoord::core::task::CancelTask;
use agentcoord_caller::IfUnknown;

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::lookup::change_task;

/// Which task, and why.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// Reason
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: Option<String>,
}

/// Cancels the task. The agent that has claimed it gets a notice.
///
/// # Errors
/// `NOT_FOUND`; `WRONG_STATE` when it has ended.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let task = change_task(context, &actor, &args.id, |key| CancelTask {
        key,
        reason: args.reason,
    })
    .await?;
    Ok(OneTask::brief(task))
}

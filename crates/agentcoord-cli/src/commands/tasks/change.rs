//! `tasks start` and `tasks release`: changes that need nothing but the claim.

use agentcoord::core::task::{ReleaseTask, StartTask};

use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};
use crate::operations::tasks::lookup::assign_task;

/// Which claim.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
}

/// What happens to the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Work has begun.
    Start,
    /// The task returns to its place in the queue.
    Release,
}

/// Changes the task.
///
/// # Errors
/// `STALE` when the caller has not claimed the task.
pub(super) async fn run(context: &Context, args: Args, change: Change) -> Result<OneTask, CliError> {
    // People have no claims of their own, but may release any agent's.
    let may_release_any = change == Change::Release && args.claim.token.is_none() && !context.settings().is_agent();

    let task = match ClaimedTask::find(context, &args.claim).await {
        Ok(task) => task,
        Err(error) if may_release_any && error.is_missing_claim() => {
            return assign_task(context, &args.claim.id, None).await.map(OneTask::brief);
        }
        Err(error) => return Err(error.into()),
    };

    let key = task.key.clone();
    let token = task.token;
    let changed = match change {
        Change::Start => task.change(context, StartTask { key, token }).await?,
        Change::Release => task.change(context, ReleaseTask { key, token }).await?,
    };
    Ok(OneTask::brief(changed))
}

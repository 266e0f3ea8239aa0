//! `tasks start`.

use agentcoord::core::task::StartTask;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::view::OneTask;

use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};

/// Arguments for `tasks start`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
}

/// Marks the task as started. Fails with `STALE` if the caller hasn't claimed it.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = ClaimedTask::find(context, &args.claim).await?;
    let body = StartTask {
        key: task.key.clone(),
        token: task.token,
    };

    task.change(context, body).await.map(OneTask::brief)
}

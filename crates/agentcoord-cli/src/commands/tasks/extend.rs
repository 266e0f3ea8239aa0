//! `tasks extend`.

use std::time::Duration;

use agentcoord::core::task::ExtendTask;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::view::OneTask;

use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};

/// Arguments for `tasks extend`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
    /// How long the claim should last, starting now
    #[arg(value_name = "DURATION", value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Duration,
}

/// Moves the claim's deadline.
///
/// # Errors
/// `STALE` if the caller hasn't claimed the task.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = ClaimedTask::find(context, &args.claim).await?;
    let body = ExtendTask {
        key: task.key.clone(),
        token: task.token,
        lease: duration::millis(args.lease),
    };
    task.change(context, body).await.map(OneTask::brief)
}

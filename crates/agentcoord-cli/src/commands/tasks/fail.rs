//! `tasks fail`.

use agentcoord::audit::Entry;
use agentcoord::core::task::FailTask;
use agentcoord::internal::redact_error;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::view::OneTask;

use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};

/// Arguments for `tasks fail`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
    /// Why the attempt failed
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: String,
    /// Don't retry the task
    #[arg(long)]
    no_retry: bool,
}

/// Reports that the attempt has failed.
///
/// # Errors
/// `STALE` if the caller hasn't claimed the task.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = ClaimedTask::find(context, &args.claim).await?;
    // The backend only writes this entry if the task won't be retried.
    let audit = Entry::dead_letter(&task.caller.name, &task.key, &task.title).encode()?;
    let body = FailTask::new(
        task.key.clone(),
        task.token,
        redact_error(&args.reason),
        !args.no_retry,
        audit,
    );
    task.change(context, body).await.map(OneTask::brief)
}

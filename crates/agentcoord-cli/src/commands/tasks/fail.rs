//! `tasks fail`.

use agentcoord::audit::Entry;
use agentcoord::core::task::FailTask;

use super::held::{Held, Which};
use super::view::OneTask;
use crate::context::Context;
use crate::error::CliError;

/// Which claim, and why.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    which: Which,
    /// Reason
    #[arg(short = 'm', long = "reason", value_name = "REASON")]
    reason: String,
    /// Do not retry the task
    #[arg(long)]
    no_retry: bool,
}

/// Reports that the attempt has failed.
///
/// # Errors
/// `STALE` when the caller has not claimed the task.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let held = Held::find(context, args.which).await?;
    // The rule writes this entry only if the failure ends the task.
    let audit = Entry::dead_letter(&held.caller.name, &held.key, &held.title, &args.reason).encode()?;
    let body = FailTask::new(held.key.clone(), held.token, args.reason, !args.no_retry, audit);
    held.change(context, body).await
}

//! `tasks progress`.

use agentcoord::core::task::ProgressTask;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::tasks::view::OneTask;

use crate::number;
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};

/// Arguments for `tasks progress`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    claim: ClaimSelector,
    /// A one-line progress note
    #[arg(short = 'm', long = "note", value_name = "NOTE")]
    note: Option<String>,
    /// Percent complete, from 0 to 100
    #[arg(long, value_name = "N", value_parser = number::between::<u8>(0, 100))]
    #[arg(allow_negative_numbers = true)]
    percent: Option<u8>,
}

/// Reports progress on the task.
///
/// # Errors
/// `STALE` if the caller hasn't claimed the task.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    let task = ClaimedTask::find(context, &args.claim).await?;
    let body = ProgressTask {
        key: task.key.clone(),
        token: task.token,
        note: args.note,
        percent: args.percent,
    };
    task.change(context, body).await.map(OneTask::brief)
}

//! `locks list`.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::listing::LockList;

use crate::operations::agent_filter::AgentFilter;

/// Which locks to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    #[command(flatten)]
    filter: AgentFilter,
    /// Show at most this many locks
    #[arg(long, value_name = "N", default_value = "50")]
    limit: usize,
}

/// Lists locks.
///
/// # Errors
/// Fails if the backend is unreachable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<LockList, CliError> {
    LockList::read(context, args.filter.agent(context).await?.as_deref(), args.limit).await
}

//! `agents list`.

use agentcoord_views::agents::list::{View, read_agents};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Which agents to list.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Include agents without a live session
    #[arg(long)]
    all: bool,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    read_agents(context, args.all).await
}

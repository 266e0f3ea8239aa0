//! `agents show`.

use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Which agent to show.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Agent name, ID or unique ID prefix
    agent: String,
}

/// Shows an agent.
///
/// # Errors
/// `NOT_FOUND` if no agent matches, or `AMBIGUOUS` if several do.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    AgentDetail::find(context, &args.agent).await?.with_story(context).await
}

//! `agents deregister`: ends the caller's session.

use agentcoord::core::agent::Deregister;
use agentcoord_caller::IfUnknown;
use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Arguments for `agents deregister`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Why the session is ending; recorded in the log
    #[arg(short = 'm', long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Ends the session.
///
/// # Errors
/// `NOT_FOUND` if the agent is unknown, or `STALE` if its session has already ended.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    let caller = context.invocation().caller(IfUnknown::Fail).await?;
    let body = Deregister { reason: args.reason };
    context.connection().await?.run(&caller.actor, body).await?;

    AgentDetail::find(context, &caller.agent).await
}

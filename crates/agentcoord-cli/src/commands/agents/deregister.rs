//! `agents deregister`: ends the caller's session.

use agentcoord::core::agent::Deregister;
use agentcoord_caller::IfUnknown;

use super::detail::AgentDetail;
use crate::context::Context;
use crate::error::CliError;

/// Why.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Reason, for the log
    #[arg(short = 'm', long, value_name = "TEXT")]
    reason: Option<String>,
}

/// Ends the session.
///
/// # Errors
/// `NOT_FOUND` for an unknown agent, `STALE` when its session has ended already.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    let caller = context.invocation().caller(IfUnknown::Fail).await?;
    context
        .connection()
        .await?
        .run(&caller.actor, Deregister { reason: args.reason })
        .await?;
    AgentDetail::find(context, &caller.agent).await
}

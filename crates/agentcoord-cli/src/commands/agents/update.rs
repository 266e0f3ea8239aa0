//! `agents update`: changes what an agent reports about itself.

use std::time::Duration;

use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord_caller::IfUnknown;
use agentcoord_util::duration;
use agentcoord_views::agents::detail::AgentDetail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::operations::tasks::claimed::{assigned_claim, list_own_claims};

/// What to report.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Set a short status message
    #[arg(long, value_name = "TEXT")]
    status: Option<String>,
    /// What the agent is working on, in one line
    #[arg(long, value_name = "TEXT")]
    working_on: Option<String>,
    /// Announce a job that will take this long. The agent won't be reported as stuck during that time. Pass 0 to clear
    /// the announcement
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    busy_for: Option<Duration>,
}

/// Updates the agent.
///
/// # Errors
/// `NOT_FOUND` if the agent is unknown, or `STALE` if its session has ended.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    let caller = context.invocation().caller(IfUnknown::Fail).await?;

    let mut body = UpdateAgent {
        status: args.status,
        working_on: args.working_on,
        busy_for: args.busy_for.map(duration::millis),
        heard: None,
    };
    let connection = context.connection().await?;

    // One of a worker's commands only speaks for its own task.
    if body.busy_for.is_some()
        && let Some((_, token)) = assigned_claim(context, &caller.session)
        && !list_own_claims(context, &caller.session).await?.is_empty()
    {
        connection
            .run(&caller.actor, Heartbeat::for_one(token, body.busy_for.take()))
            .await?;
    }
    connection.run(&caller.actor, body).await?;

    AgentDetail::find(context, &caller.agent).await
}

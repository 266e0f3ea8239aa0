//! `agents leave`: a person knows why an agent makes no progress, and wants no alarm for a time.

use std::time::Duration;

use agentcoord::core::agent::LeaveAgent;
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::duration;
use agentcoord_caller::{login_name, require_person};

use super::detail::AgentDetail;
use crate::context::Context;
use crate::error::CliError;

/// Which agent, and for how long.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A name, an id, or a unique id prefix
    agent: String,
    /// For how long it does not count as stuck
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    time: Duration,
}

/// Leaves the agent alone.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND`, `AMBIGUOUS`, and `WRONG_STATE` when the agent has ended.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    require_person(context.settings(), "agents leave")?;
    let agent = context.store().await?.agents().find(&args.agent).await?.key;
    let body = LeaveAgent {
        agent: agent.clone(),
        time: duration::millis(args.time),
    };
    context
        .connection()
        .await?
        .run(&Actor::Human(login_name(context.environment())), body)
        .await?;
    AgentDetail::find(context, &agent).await
}

//! `agents leave`: snoozes the "stuck" alerts for an agent, when a person knows why it isn't making progress.

use std::time::Duration;

use agentcoord::core::agent::LeaveAgent;
use agentcoord::core::op::Actor;
use agentcoord_caller::{login_name, require_person};
use agentcoord_util::duration;

use super::detail::AgentDetail;
use crate::context::Context;
use crate::error::CliError;

/// Arguments for `agents leave`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Agent name, ID or unique ID prefix
    agent: String,
    /// How long to snooze the alerts
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    time: Duration,
}

/// Snoozes the agent's "stuck" alerts.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` or `AMBIGUOUS` for a bad name, or `WRONG_STATE` if the agent has
/// left.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    require_person(context.settings(), "agents leave")?;

    let agent = context.store().await?.agents().find(&args.agent).await?.key;
    let body = LeaveAgent {
        agent: agent.clone(),
        time: duration::millis(args.time),
    };
    let actor = Actor::Human(login_name(context.environment()));
    context.connection().await?.run(&actor, body).await?;

    AgentDetail::find(context, &agent).await
}

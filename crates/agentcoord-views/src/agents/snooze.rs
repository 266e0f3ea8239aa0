//! Snoozes the "stuck" alerts for an agent.

use std::time::Duration;

use agentcoord::core::agent::LeaveAgent;
use agentcoord::core::op::Actor;
use agentcoord_caller::{login_name, require_person};
use agentcoord_util::duration;

use super::detail::AgentDetail;
use crate::context::Context;
use crate::error::CliError;

/// Snoozes the agent's "stuck" alerts.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` or `AMBIGUOUS` for a bad name, or `WRONG_STATE` if the agent has
/// left.
pub async fn snooze_alerts(context: &Context, name_or_id: &str, time: Duration) -> Result<AgentDetail, CliError> {
    require_person(context.settings(), "agents leave")?;

    let agent = context.store().await?.agents().find(name_or_id).await?.key;
    let body = LeaveAgent {
        agent: agent.clone(),
        time: duration::millis(time),
    };
    let actor = Actor::Human(login_name(context.environment()));
    context.connection().await?.run(&actor, body).await?;

    AgentDetail::find(context, &agent).await
}

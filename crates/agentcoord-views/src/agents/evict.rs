//! Ends a hung agent's session.

use agentcoord::audit::Entry;
use agentcoord::core::agent::{AgentState, EvictAgent};
use agentcoord::core::audit::AppendAudit;
use agentcoord::core::op::Actor;
use agentcoord_caller::{login_name, require_person};

use super::detail::AgentDetail;
use super::end;
use crate::context::Context;
use crate::error::CliError;

/// Evicts the agent.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` or `AMBIGUOUS` for a bad name, or `WRONG_STATE` if the agent has
/// already left.
pub async fn evict_agent(
    context: &Context,
    name_or_id: &str,
    reason: String,
    kill: bool,
    by: Option<String>,
) -> Result<AgentDetail, CliError> {
    require_person(context.settings(), "agents evict")?;

    let agents = context.store().await?.agents().list(false).await?;
    let agent = context.store().await?.agents().find(name_or_id).await?;

    let by = by.unwrap_or_else(|| login_name(context.environment()));
    let audit = Entry::eviction(&by, &agent.name, &agent.key, &reason).encode()?;

    // The process may have outlived its session. Then there's no session to end, but the kill is still audited.
    if kill && agent.state == AgentState::Gone && end::is_running(&agent) {
        let body = AppendAudit::new(audit);
        context.connection().await?.run(&Actor::Human(by), body).await?;

        end::stop_or_report(context, &agent, &agents, true).await?;
        return AgentDetail::find(context, &agent.key).await;
    }

    // The audit entry is part of the request, so an eviction can't go unrecorded.
    let body = EvictAgent {
        session: None,
        agent: Some(agent.key.clone()),
        reason,
        audit,
    };
    context.connection().await?.run(&Actor::Human(by), body).await?;

    end::stop_or_report(context, &agent, &agents, kill).await?;
    AgentDetail::find(context, &agent.key).await
}

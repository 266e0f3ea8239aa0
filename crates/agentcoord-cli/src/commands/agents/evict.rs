//! `agents evict`: lets a person end a hung agent's session.

use agentcoord::audit::Entry;
use agentcoord::core::agent::{AgentState, EvictAgent};
use agentcoord::core::audit::AppendAudit;
use agentcoord::core::op::Actor;
use agentcoord_caller::{login_name, require_person};

use super::detail::AgentDetail;
use super::end;
use crate::context::Context;
use crate::error::CliError;

/// Arguments for `agents evict`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Agent name, ID or unique ID prefix
    agent: String,
    /// Why you're evicting the agent; shown to the agent and recorded in the audit log
    #[arg(short = 'm', long, value_name = "TEXT")]
    reason: String,
    /// Also kill the agent's process, if it's running on this machine
    #[arg(long)]
    kill: bool,
    /// Your name [default: your login name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

/// Evicts the agent.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` or `AMBIGUOUS` for a bad name, or `WRONG_STATE` if the agent has
/// already left.
pub(crate) async fn run(context: &Context, args: Args) -> Result<AgentDetail, CliError> {
    require_person(context.settings(), "agents evict")?;

    let agents = context.store().await?.agents().list(false).await?;
    let agent = context.store().await?.agents().find(&args.agent).await?;

    let by = args.by.unwrap_or_else(|| login_name(context.environment()));
    let audit = Entry::eviction(&by, &agent.name, &agent.key, &args.reason).encode()?;

    // The process may have outlived its session. Then there's no session to end, but the kill is still audited.
    if args.kill && agent.state == AgentState::Gone && end::is_running(&agent) {
        let body = AppendAudit::new(audit);
        context.connection().await?.run(&Actor::Human(by), body).await?;

        end::stop_or_report(context, &agent, &agents, true).await?;
        return AgentDetail::find(context, &agent.key).await;
    }

    // The audit entry is part of the request, so an eviction can't go unrecorded.
    let body = EvictAgent {
        session: None,
        agent: Some(agent.key.clone()),
        reason: args.reason,
        audit,
    };
    context.connection().await?.run(&Actor::Human(by), body).await?;

    end::stop_or_report(context, &agent, &agents, args.kill).await?;
    AgentDetail::find(context, &agent.key).await
}

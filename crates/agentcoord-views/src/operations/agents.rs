//! Lists agents for the commands that show them, leaving out any whose process has died.

use agentcoord::core::agent::Agent;
use agentcoord::monitoring::task_state::is_holder_name;
use agentcoord_history::narration::COMMAND_ROLE;

use crate::context::Context;
use crate::error::CliError;

/// Which agents to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentScope {
    Live,
    /// Including the agents that have no live session.
    All,
}

/// Ends the sessions of dead processes, and then lists agents.
pub async fn list_agents(context: &Context, scope: AgentScope) -> Result<Vec<Agent>, CliError> {
    let store = context.store().await?;
    let connection = context.connection().await?;

    loop {
        let agents = store.agents().list(scope == AgentScope::All).await?;

        // If any sessions were ended just now, the list is already out of date.
        if !connection.evict_ended(&agents).await {
            return Ok(agents);
        }
    }
}

/// Whether it's one of the sessions that the merge queue works through, rather than an agent that people know.
pub fn is_merge_queue(agent: &Agent) -> bool {
    is_holder_name(&agent.name) && agent.role == COMMAND_ROLE
}

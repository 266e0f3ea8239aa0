//! Assigns a task to an agent.

use agentcoord::core::agent::{AgentState, SessionKind};
use agentcoord_caller::require_person;

use super::view::OneTask;
use crate::agents::view::idle_hint;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::tasks::lookup::assign_task;

/// Assigns the task to the agent, even if another agent has claimed it.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` for an unknown task or agent, or `WRONG_STATE` if the task can't be
/// claimed or the agent has left.
pub async fn reassign_task(context: &Context, id: &str, agent: &str) -> Result<OneTask, CliError> {
    require_person(context.settings(), "tasks assign")?;

    let name = agent.strip_prefix('@').unwrap_or(agent);
    let agent = context.store().await?.agents().find(name).await?;
    if agent.state == AgentState::Gone {
        let message = format!("{} has no live session, so it can't work on the task", agent.name);
        return Err(CliError::new(Exit::Refused, "WRONG_STATE", message).next("list live agents", "agentcoord agents"));
    }

    // Hooks notify coding agents of a new task, but other programs don't have hooks.
    if agent.kind == SessionKind::Process {
        context.note(&format!(
            "{} won't be notified; it has to check for assigned tasks itself",
            agent.name
        ));
    }
    if let Some(hint) = idle_hint(&agent) {
        context.note(&hint);
    }

    assign_task(context, id, Some(agent.session)).await.map(OneTask::brief)
}

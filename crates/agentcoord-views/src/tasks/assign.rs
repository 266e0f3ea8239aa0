//! Assigns a task to an agent.

use agentcoord::core::agent::{Agent, AgentState, SessionKind};
use agentcoord_caller::require_person;

use super::view::OneTask;
use crate::agents::view::idle_hint;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::tasks::lookup::assign_task;

/// Returns whether an agent would hear of a task that it's given. A program never does.
pub fn takes_assigned_tasks(agent: &Agent) -> bool {
    agent.kind != SessionKind::Process
}

/// Assigns the task to the agent, even if another agent has claimed it.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `NOT_FOUND` for an unknown task or agent, `WRONG_STATE` if the task can't be
/// claimed or the agent has left, or `REFUSED` if the agent is a program.
pub async fn reassign_task(context: &Context, id: &str, agent: &str) -> Result<OneTask, CliError> {
    require_person(context.settings(), "tasks assign")?;

    let name = agent.strip_prefix('@').unwrap_or(agent);
    let agent = context.store().await?.agents().find(name).await?;
    if agent.state == AgentState::Gone {
        let message = format!("{} has no live session, so it can't work on the task", agent.name);
        return Err(CliError::new(Exit::Refused, "WRONG_STATE", message).next("list live agents", "agentcoord agents"));
    }

    if !takes_assigned_tasks(&agent) {
        let message = format!(
            "{} is a program that only runs the tasks that it claims itself",
            agent.name
        );
        let error = CliError::new(Exit::Refused, "REFUSED", message);
        return Err(error.next("put a claimed task back in the queue", "agentcoord tasks release ID"));
    }
    if let Some(hint) = idle_hint(&agent) {
        context.note(&hint);
    }

    assign_task(context, id, Some(agent.session)).await.map(OneTask::brief)
}

//! `tasks assign`: a person gives a task to an agent.

use agentcoord::core::agent::{AgentState, SessionKind};
use agentcoord::core::store::Backend;
use agentcoord_caller::require_person;

use super::view::OneTask;
use crate::commands::agents::view::idle_hint;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::tasks::lookup::assign_task;

/// Which task, and to which agent.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The id, or a unique prefix
    id: String,
    /// The agent's name
    agent: String,
}

/// Gives the task to the agent, also when another one has claimed it.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `NOT_FOUND`; `WRONG_STATE` when the task cannot be claimed, or the agent has ended.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneTask, CliError> {
    require_person(context.settings(), "tasks assign")?;
    let agent = context
        .store()
        .await?
        .agents()
        .find(args.agent.strip_prefix('@').unwrap_or(&args.agent))
        .await?;
    if agent.state == AgentState::Gone {
        let message = format!("{} has no live session, so it would not work on the task", agent.name);
        return Err(CliError::new(Exit::Refused, "WRONG_STATE", message).next("live agents", "agentcoord agents"));
    }
    // Hooks tell coding agents about a new task. Other programs have none.
    if agent.kind == SessionKind::Process {
        context.note(&format!(
            "{} is told nothing: its program must look at its tasks itself",
            agent.name
        ));
    }
    if let Some(hint) = idle_hint(&agent) {
        context.note(&hint);
    }
    assign_task(context, &args.id, Some(agent.session))
        .await
        .map(OneTask::brief)
}

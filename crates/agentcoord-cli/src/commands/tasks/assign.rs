//! `tasks assign`: a person gives a task to an agent. `tasks release` gives it back to the queue, see [`give`].

use agentcoord::core::agent::{AgentState, SessionKind};
use agentcoord::core::ids::Id;
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::task::AssignTask;
use agentcoord_caller::{login_name, require_person};

use super::show;
use super::view::OneTask;
use crate::commands::agents::view::idle_hint;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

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
    give(context, &args.id, Some(agent.session)).await
}

/// Gives a task to a session, or else back to the queue, for a person.
///
/// # Errors
/// `NOT_FOUND`; `WRONG_STATE` when the session cannot claim it, or no agent has claimed what is to be given back.
pub(super) async fn give(context: &Context, id: &str, to: Option<Id>) -> Result<OneTask, CliError> {
    let body = |key| AssignTask {
        key,
        to,
        fallback: Some(limits::SHELL_TASK_LEASE),
    };
    show::changed(context, &Actor::Human(login_name(context.environment())), id, body).await
}

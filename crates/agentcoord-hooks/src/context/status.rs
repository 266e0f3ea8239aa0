//! Keeps the status that other agents and people see up to date.

use std::path::Path;

use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord::core::boxed;
use agentcoord::core::redact::{self, Redacted};
use agentcoord::monitoring::activity::Activity;

use super::agent::Agent;
use super::error::Result;
use crate::event::Event;
use crate::event::change::Change;
use crate::state::commands::MAX_COMMAND_TIME_MS;

/// Sets the agent's activity at a point where no command is running.
pub(crate) async fn set_activity(agent: &Agent, activity: Activity<'_>) -> Result<()> {
    let update = UpdateAgent {
        status: Some(activity.to_status()),
        busy_for: Some(0),
        ..UpdateAgent::default()
    };
    update_agent(agent, update).await
}

/// A running command counts as work, even though no events arrive in the meantime.
pub(crate) async fn mark_agent_busy(agent: &Agent, command: &str) -> Result<()> {
    let update = UpdateAgent {
        status: Some(Activity::Running(&redact::command(command)).to_status()),
        busy_for: Some(MAX_COMMAND_TIME_MS),
        ..UpdateAgent::default()
    };
    update_agent(agent, update).await
}

#[boxed]
pub(crate) async fn update_agent(agent: &Agent, update: UpdateAgent) -> Result<()> {
    agent.connection.run(&agent.actor(), update).await?;
    Ok(())
}

/// Shows that the agent is making progress, for events that write nothing else.
pub(crate) async fn send_heartbeat(agent: &Agent) -> Result<()> {
    let heartbeat = Heartbeat::with_progress();
    agent.connection.run(&agent.actor(), heartbeat).await?;
    Ok(())
}

/// Describes the event's tool call in one short line, for a status.
pub(crate) fn summarize_tool_call(event: &Event, root: &Path) -> Redacted {
    if let Some(shell) = event.change.as_shell() {
        return redact::command(&shell.command);
    }
    redact::prose(describe_change(event, root).as_deref().unwrap_or("a question"))
}

/// Returns the list of files that the event edits, or its whole command, which may contain secrets.
pub(crate) fn describe_change(event: &Event, root: &Path) -> Option<String> {
    let relative_path = |file: &String| {
        let path = event.cwd.join(file);
        let relative = path.strip_prefix(root).unwrap_or(&path);
        relative.display().to_string()
    };

    match &event.change {
        Change::Files(files) => Some(files.iter().map(relative_path).collect::<Vec<_>>().join(", ")),
        Change::Shell(shell) => Some(shell.command.clone()),
        Change::Nothing | Change::UnknownFiles => None,
    }
}

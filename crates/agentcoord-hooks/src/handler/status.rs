//! Keeps the status that other agents and people see up to date.

use agentcoord::activity::Activity;
use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord::core::boxed;
use agentcoord::core::redact::{self, Redacted};

use super::agent::Agent;
use super::error::Result;
use super::event_handler::EventHandler;
use crate::event::change::Change;

impl EventHandler {
    /// Sets the agent's activity at a point where no command is running. If the event has a new prompt, that becomes
    /// what the agent is working on.
    pub(crate) async fn set_activity(&self, agent: &Agent, activity: Activity<'_>) -> Result<()> {
        let update = UpdateAgent {
            status: Some(activity.to_status()),
            working_on: self.event.prompt.as_ref().map(Redacted::to_string),
            busy_for: Some(0),
            ..UpdateAgent::default()
        };
        self.update_agent(agent, update).await
    }

    #[boxed]
    pub(crate) async fn update_agent(&self, agent: &Agent, update: UpdateAgent) -> Result<()> {
        self.connection().await?.run(&agent.actor(), update).await?;
        Ok(())
    }

    /// Shows that the agent is making progress, for events that write nothing else.
    pub(crate) async fn send_heartbeat(&self, agent: &Agent) -> Result<()> {
        let heartbeat = Heartbeat { progress: true };
        self.connection().await?.run(&agent.actor(), heartbeat).await?;
        Ok(())
    }

    /// Describes the event's tool call in one short line, for a status.
    pub(crate) fn summarize_tool_call(&self) -> Redacted {
        if let Some(shell) = self.event.change.as_shell() {
            return redact::command(&shell.command);
        }
        redact::prose(self.describe_change().as_deref().unwrap_or("a question"))
    }

    /// Returns the list of files that the event edits, or its whole command, which may contain secrets.
    pub(crate) fn describe_change(&self) -> Option<String> {
        let relative_path = |file: &String| {
            let path = self.event.cwd.join(file);
            let relative = path.strip_prefix(&self.settings().root).unwrap_or(&path);
            relative.display().to_string()
        };

        match &self.event.change {
            Change::Files(files) => Some(files.iter().map(relative_path).collect::<Vec<_>>().join(", ")),
            Change::Shell(shell) => Some(shell.command.clone()),
            Change::Nothing | Change::UnknownFiles => None,
        }
    }
}

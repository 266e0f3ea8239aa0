//! Keeps the status that other agents and people see up to date.

use agentcoord::activity::Activity;
use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord::core::boxed;
use agentcoord::escape::escape_line;

use super::agent::Agent;
use super::error::Result;
use super::event_handler::EventHandler;
use crate::event::change::Change;

/// How much of the user's prompt others get to see.
const MAX_PROMPT_SUMMARY_CHARS: usize = 60;

const MAX_TOOL_SUMMARY_CHARS: usize = 100;

impl EventHandler {
    /// Sets the agent's activity at a point where no command is running. If the event has a new prompt, that becomes
    /// what the agent is working on.
    pub(crate) async fn set_activity(&self, agent: &Agent, activity: Activity<'_>) -> Result<()> {
        let update = UpdateAgent {
            status: Some(activity.to_status()),
            working_on: self.event.prompt.as_deref().and_then(summarize_prompt),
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
    pub(crate) fn summarize_tool_call(&self) -> String {
        match self.describe_change() {
            Some(text) => escape_line(&text).chars().take(MAX_TOOL_SUMMARY_CHARS).collect(),
            None => "a question".to_owned(),
        }
    }

    /// Returns the event's command, or the list of files that it edits.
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

/// Shortens a prompt to one line. A slash command isn't a description of work, so it gives `None`.
fn summarize_prompt(prompt: &str) -> Option<String> {
    if prompt.starts_with('/') {
        return None;
    }

    let words: Vec<&str> = prompt
        .split(|c: char| c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    let line = words.join(" ");

    if line.chars().count() <= MAX_PROMPT_SUMMARY_CHARS {
        return Some(line);
    }
    Some(line.chars().take(MAX_PROMPT_SUMMARY_CHARS).chain(['…']).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_is_summarized_in_one_short_line() {
        let longest = "ä".repeat(MAX_PROMPT_SUMMARY_CHARS);

        for (prompt, summary) in [
            (" fix\n\tthe\u{1b}bug ".to_owned(), Some("fix the bug".to_owned())),
            ("/clear".to_owned(), None),
            (longest.clone(), Some(longest.clone())),
            (format!("{longest}x"), Some(format!("{longest}…"))),
        ] {
            assert_eq!(summarize_prompt(&prompt), summary);
        }
    }
}

//! Tracks a conversation's shell commands, so that its agent counts as busy while they run, and so that we know which
//! period to check for changes afterwards.

use agentcoord::activity::Activity;
use agentcoord::core::agent::UpdateAgent;

use crate::handler::EventHandler;
use crate::handler::agent::Agent;
use crate::handler::error::Result;
use crate::state::file_times::file_clock_now;

/// How long a command may run before its agent counts as stuck.
const MAX_COMMAND_TIME_MS: u64 = 3_600_000;

impl EventHandler {
    pub(crate) fn record_command_start(&self) {
        if let Some(key) = self.event.command_key() {
            self.state
                .update(|state| state.running_commands.insert(key, file_clock_now()));
        }
    }

    /// A running command counts as work, even though no events arrive in the meantime.
    pub(crate) async fn mark_agent_busy(&self, agent: &Agent) -> Result<()> {
        let update = UpdateAgent {
            status: Some(Activity::Running(&self.summarize_tool_call()).to_status()),
            busy_for: Some(MAX_COMMAND_TIME_MS),
            ..UpdateAgent::default()
        };
        self.update_agent(agent, update).await
    }

    /// Coding agents run several tools at once, so the agent stays busy until its last command has exited.
    pub(crate) async fn mark_command_finished(&self, agent: &Agent) -> Result<()> {
        let own_key = self.event.command_key();
        let running = self.state.read().running_commands;
        let was_last = running.keys().all(|key| Some(key) == own_key.as_ref());

        let mut update = UpdateAgent::default();
        if was_last {
            update.status = Some(Activity::Working.to_status());
            update.busy_for = Some(0);
        }
        self.update_agent(agent, update).await
    }

    /// Returns the time since which this conversation's commands may have changed files unnoticed, or `None` if none
    /// has run. The caller must then check for changes, because everything up to now counts as checked.
    pub(crate) fn take_unchecked_command_time(&self) -> Option<u64> {
        let now = file_clock_now();
        let key = self.event.command_key();

        self.state.update(|state| {
            let started_at = key.and_then(|key| state.running_commands.remove(&key));
            let background_checked_at = Some(state.background_checked_at).filter(|&at| at > 0);

            // No event reports that a background command has exited, so every later event checks the time since the
            // previous one.
            if background_checked_at.is_some() || self.changes.runs_in_background {
                state.background_checked_at = now;
            }
            started_at.into_iter().chain(background_checked_at).min()
        })
    }
}

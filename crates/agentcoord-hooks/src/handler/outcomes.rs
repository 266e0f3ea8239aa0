//! Adds refusals and waits to the event log, without holding up the tool call for long.

use std::time::Duration;

use agentcoord::core::redact;
use agentcoord::outcome::{self, Outcome, Refusal};
use agentcoord_caller::Principal;

use super::event_handler::EventHandler;

/// How long a hook waits for an outcome to be recorded. The response matters more than the line in the log.
pub(crate) const RECORDING_TIMEOUT: Duration = Duration::from_millis(500);

impl EventHandler {
    /// Notes why the tool call is being refused. [`EventHandler::record_refusal`] records it once the reply is safe.
    pub(crate) fn note_refusal(&self, agent: Principal, refusal: Refusal) {
        let shell = self.event.change.as_shell();
        let command = shell.map(|shell| redact::command(&shell.command).to_string());

        self.refusal.get_or_init(|| (agent, Refusal { command, ..refusal }));
    }

    pub(crate) async fn record_refusal(&self) {
        if let Some((agent, refusal)) = self.refusal.get() {
            self.record_outcome(agent, Outcome::Refused(refusal.clone())).await;
        }
    }

    pub(crate) async fn record_outcome(&self, agent: &Principal, outcome: Outcome) {
        // The agent was identified through this connection.
        let Some(connection) = self.invocation.existing_connection() else {
            return;
        };

        let recording = outcome::record(connection, &agent.actor, &agent.name, outcome);
        if tokio::time::timeout(RECORDING_TIMEOUT, recording).await.is_err() {
            tracing::debug!("gave up waiting for an outcome to be recorded");
        }
    }
}

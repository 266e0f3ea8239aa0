//! Adds refusals and waits to the event log, without holding up the tool call for long.

use std::time::Duration;

use agentcoord::monitoring::outcome::{self, Outcome};

use super::agent::Agent;

/// How long a hook waits for an outcome to be recorded. The response matters more than the line in the log.
pub(crate) const RECORDING_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) async fn record_outcome(agent: &Agent, outcome: Outcome) {
    let actor = agent.actor();
    let address = agent.board_address();

    let recording = outcome::record(&agent.connection, &actor, &address, outcome);
    if tokio::time::timeout(RECORDING_TIMEOUT, recording).await.is_err() {
        tracing::debug!("gave up waiting for an outcome to be recorded");
    }
}

//! Tells the model to reinstall dependencies once a landing that changed them has reached its checkout.

use std::collections::BTreeSet;

use agentcoord_land::{Reader, announce_reinstall};

use crate::handler::EventHandler;
use crate::handler::agent::Agent;

impl EventHandler {
    /// Covers the agent's own checkout, and any other in which the tool has just changed files.
    pub(crate) fn announce_reinstalls(&self, agent: &Agent) -> Vec<String> {
        let reader = Reader::Agent(agent.name.clone());
        let roots: BTreeSet<_> = self.changes.checkouts.keys().chain([&self.settings().root]).collect();

        let mut lines = Vec::new();
        for root in roots {
            announce_reinstall(root, &reader, |notice| {
                lines.push(notice.to_string());
                true
            });
        }
        lines
    }
}

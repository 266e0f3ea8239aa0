//! Tells the model to reinstall dependencies once a landing that changed them has reached its checkout.

use std::collections::BTreeSet;
use std::path::PathBuf;

use agentcoord_land::{Reader, announce_reinstall};

use crate::context::Checkouts;
use crate::context::agent::Agent;

/// Covers the agent's own checkout, and any other in which the tool has just changed files.
pub(crate) fn announce_reinstalls(agent: &Agent, checkouts: Checkouts<'_>) -> Vec<String> {
    let reader = Reader::Agent(agent.name.clone());
    let changed_roots = checkouts.changed.keys().map(PathBuf::as_path);
    let roots: BTreeSet<_> = changed_roots.chain([checkouts.own_root]).collect();

    let mut lines = Vec::new();
    for root in roots {
        announce_reinstall(root, &reader, |notice| {
            lines.push(notice.to_string());
            true
        });
    }
    lines
}

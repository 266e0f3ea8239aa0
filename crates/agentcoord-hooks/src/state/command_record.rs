//! What's stored about a running shell command.

use std::collections::BTreeMap;

use agentcoord_git::CommitId;
use serde::{Deserialize, Serialize};

/// The running shell commands, by [`Event::command_key`](crate::Event::command_key).
pub(super) type Commands = BTreeMap<String, Command>;

/// A shell command that has been allowed to run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Command {
    /// The name of the agent or subagent that runs it.
    pub(super) agent: String,
    /// The commit that was checked out when it started.
    pub(crate) head: Option<CommitId>,
    /// When another of the agent's tools first finished during this command.
    pub(super) overtaken_at: Option<u64>,
    /// Whether the agent has since used a further tool, which shows that it isn't waiting for this command.
    pub(super) is_left_behind: bool,
}

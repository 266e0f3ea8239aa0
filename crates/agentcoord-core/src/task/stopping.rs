//! The record of a cancelled run that may still be going.

use serde::{Deserialize, Serialize};

use crate::time::LeaseMs;

/// A worker's run whose task has been cancelled, but that may still be going. The record expires when its time is up.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoppingRun {
    /// The token of its claim.
    pub(crate) token: u64,
    /// When its time is up.
    pub(crate) ends: LeaseMs,
    /// The short IDs of the tasks that have been delayed until then.
    pub(crate) followers: Vec<String>,
    /// Whether its task has started over since, and has no use for its steps.
    pub(crate) is_outdated: bool,
}

//! What the arguments of all tools have in common.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::command::Command;

/// Longest wait in seconds. Clients end a call after a minute.
pub(super) const WAIT: u32 = 50;

/// The arguments of a tool. Their documentation is what the model reads.
pub(super) trait Arguments: DeserializeOwned + JsonSchema {
    /// Returns the commands that the tool runs, in order.
    fn commands(self) -> Vec<Command>;
}

pub(super) fn at_most(wait: Option<u32>) -> Option<u32> {
    wait.map(|seconds| seconds.min(WAIT))
}

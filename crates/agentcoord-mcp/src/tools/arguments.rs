//! The trait and limits that all tools' arguments share.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::command::Command;

/// The longest wait, in seconds. Clients time out a call after a minute.
pub(super) const WAIT: u32 = 50;

/// A tool's arguments. Their doc comments become the descriptions that the model reads.
pub(super) trait Arguments: DeserializeOwned + JsonSchema {
    /// Returns the commands that the tool runs, in order.
    fn commands(self) -> Vec<Command>;
}

/// Shortens a requested wait, so that the call returns before the client gives up on it.
pub(super) fn limit_wait(wait: Option<u32>) -> Option<u32> {
    wait.map(|seconds| seconds.min(WAIT))
}

//! The exit codes and next steps for errors from the build queue.

use agentcoord_build_queue::{BuildQueueError, SLOT_PREFIX, SlotNameError};

use super::CliError;
use crate::exit::Exit;

impl From<BuildQueueError> for CliError {
    fn from(error: BuildQueueError) -> Self {
        match error {
            BuildQueueError::StartKeeper(_)
            | BuildQueueError::StartThread(_)
            | BuildQueueError::NoReply(_)
            | BuildQueueError::KeeperGone(_)
            | BuildQueueError::Watch(_) => Self::new(Exit::Failed, "FAILED", error.to_string()),
            BuildQueueError::Connect(error) => error.into(),
            BuildQueueError::Backend(error) => error.into(),
        }
    }
}

impl From<SlotNameError> for CliError {
    fn from(error: SlotNameError) -> Self {
        let invalid = Self::invalid(error.to_string());

        match error {
            SlotNameError::Invalid(_) => invalid,
            SlotNameError::NotAlone(name) => invalid.next(
                "nest the commands instead",
                format!("agentcoord locks run FILE -- agentcoord locks run {SLOT_PREFIX}{name} -- COMMAND"),
            ),
        }
    }
}

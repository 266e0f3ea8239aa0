//! Why a command can't join the build queue or keep its slot.

use std::io;

use agentcoord_caller::CallerError;
use tokio::task::JoinError;

/// Why a command can't join the build queue or keep its slot.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum BuildQueueError {
    #[error("could not request a build slot: {0}")]
    StartKeeper(io::Error),

    #[error("could not start a thread: {0}")]
    StartThread(io::Error),

    #[error("no reply to the request for a build slot: {0}")]
    NoReply(io::Error),

    #[error("lost the build slot: {0}")]
    KeeperGone(io::Error),

    #[error("could not monitor the command: {0}")]
    Watch(JoinError),

    #[error(transparent)]
    Connect(#[from] CallerError),

    #[error(transparent)]
    Backend(#[from] agentcoord::Error),
}

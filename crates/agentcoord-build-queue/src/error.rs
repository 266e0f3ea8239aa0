//! Why a command can't join the build queue or keep its slot.

use std::io;

use agentcoord_caller::CallerError;
use tokio::task::JoinError;

/// Why a command can't join the build queue or keep its slot.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum BuildQueueError {
    #[error("the turn cannot be taken: {0}")]
    StartKeeper(io::Error),

    #[error("a thread cannot be started: {0}")]
    StartThread(io::Error),

    #[error("the turn was not taken: {0}")]
    NoReply(io::Error),

    #[error("the slot was lost: {0}")]
    KeeperGone(io::Error),

    #[error("the command cannot be watched: {0}")]
    Watch(JoinError),

    #[error(transparent)]
    Connect(#[from] CallerError),

    #[error(transparent)]
    Backend(#[from] agentcoord::Error),
}

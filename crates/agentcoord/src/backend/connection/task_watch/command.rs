//! What a follower's task is asked to do, or is told.

use agentcoord_core::record::Image;
use tokio::sync::mpsc::{self, UnboundedSender};

use super::graph::{Report, WatchId};
use super::listeners::{Notice, TaskChange};

#[derive(Debug)]
pub(super) enum Command {
    Watch(WatchId, Vec<String>, UnboundedSender<Report>),
    Unwatch(WatchId, Vec<String>),
    Listen(String, mpsc::Sender<Notice>),
    Unlisten(String),
    /// The log is being followed from here on.
    Opened,
    Changed(TaskChange),
    /// A task's record has been read.
    Read(Image),
    /// Events are missing.
    RecheckAll,
}

//! What a worker needs from the program that it runs in.

use std::io;

use agentcoord::Task;
use agentcoord::core::task::TaskDetail;
use agentcoord::task::TaskOutcome;

/// One of the worker's output streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Stream {
    Stdout,
    Stderr,
}

/// Owns the output streams, and the JSON form of a task.
pub trait FrontEnd: Send + Sync + 'static {
    /// Encodes a task for its command.
    fn encode(&self, task: TaskDetail, dependency_results: Option<Vec<TaskOutcome>>) -> serde_json::Result<String>;

    /// Says that a task's command is about to start.
    fn announce(&self, task: &Task);

    /// Says that the command can't be started. The worker then stops.
    fn report_start_failure(&self, error: &io::Error);

    /// Returns whether a stream is a terminal.
    fn is_terminal(&self, stream: Stream) -> bool;

    /// Forwards a command's output unchanged.
    fn relay(&self, stream: Stream, bytes: Vec<u8>) -> impl Future<Output = io::Result<()>> + Send;
}

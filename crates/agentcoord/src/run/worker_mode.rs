//! What a worker adds to the runs of its handlers.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::cache::StepCache;
use super::poll_watch::PollWatch;
use super::saves::SaveBatcher;

/// What a task gets from the worker that's running its handler.
#[derive(Clone, Default)]
pub(crate) struct WorkerMode {
    /// Whether the worker has been told to stop, so that its handlers may start no new steps.
    pub(crate) is_stopping: Arc<AtomicBool>,
    /// The Tokio task that runs the handler.
    pub(crate) handler: Option<tokio::task::Id>,
    /// Shows whether the handler is being polled, and what could wake it.
    pub(crate) watch: Arc<PollWatch>,
    pub(crate) steps: Arc<Mutex<StepCache>>,
    pub(crate) saves: Arc<SaveBatcher>,
    /// The runtime that runs the handler.
    pub(crate) runtime: Option<Handle>,
}

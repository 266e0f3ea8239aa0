//! The stages of a worker's shutdown.

use tokio::sync::watch;

/// The worker's phase, which only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Claiming,
    /// Running tasks are allowed to finish, but no more are claimed.
    Finishing,
    /// Running handlers are dropped, and their tasks return to the queue.
    Releasing,
}

/// The phase that all parts of a worker share.
#[derive(Clone)]
pub(super) struct Phases(watch::Sender<Phase>);

impl Phases {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(Phase::Claiming))
    }

    pub(super) fn is_claiming(&self) -> bool {
        *self.0.borrow() == Phase::Claiming
    }

    pub(super) fn advance(&self, phase: Phase) {
        self.0.send_modify(|current| *current = phase.max(*current));
    }

    /// Waits until the worker has reached `phase` or a later one.
    pub(super) async fn wait_for(&self, phase: Phase) {
        // This can only fail if the sender is dropped, and `self` owns a sender.
        drop(self.0.subscribe().wait_for(|current| *current >= phase).await);
    }
}

//! Ends a session's waits when it's closed.

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Noun};
use tokio::sync::watch;

use super::standing::Standing;

/// Signals when a session has been closed by a call to `close`. It doesn't keep the session open.
///
/// Read-only waits don't need the session, so they continue if it expires or is dropped.
#[derive(Clone)]
pub(crate) struct CloseSignal {
    pub(super) session: Id,
    pub(super) is_requested: watch::Receiver<bool>,
    pub(super) standing: watch::Receiver<Standing>,
}

impl CloseSignal {
    /// Runs `wait` until it finishes. Returns `None` as soon as the session is closed.
    pub(crate) async fn run_until_closed<T>(&mut self, wait: impl Future<Output = T>) -> Option<T> {
        let closed = async {
            // If the session is dropped without a call to `close`, this returns `None`. That doesn't match the pattern
            // in the `select!` below, so the wait carries on.
            self.is_requested.wait_for(|requested| *requested).await.ok()?;
            // An error means that the session is gone, which is as good as ended.
            drop(self.standing.wait_for(|standing| *standing == Standing::Ended).await);
            Some(())
        };

        tokio::select! {
            biased;
            Some(()) = closed => None,
            outcome = wait => Some(outcome),
        }
    }

    /// Returns the error for a wait that the session's end has cut short.
    pub(crate) fn error(&self) -> Error {
        Error::Stale {
            noun: Noun::Session,
            id: self.session.to_string(),
            owner: None,
            current: None,
        }
    }
}

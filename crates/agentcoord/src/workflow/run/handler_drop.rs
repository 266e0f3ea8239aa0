//! Lets a call that ends the run have its Rust handler dropped, so that the handler never sees an error for it.

use tokio::sync::watch;

/// Whether a call has asked for the drop. It has a receiver for as long as a worker is polling the handler.
#[derive(Default)]
pub(crate) struct HandlerDrop(watch::Sender<bool>);

impl HandlerDrop {
    /// Polls a handler until it returns. If a call asks for it, this drops the handler and returns `None`.
    pub(crate) async fn run<F: Future>(&self, handler: F) -> Option<F::Output> {
        let mut is_requested = self.0.subscribe();
        tokio::select! {
            biased;
            _ = is_requested.wait_for(|is_requested| *is_requested) => None,
            returned = handler => Some(returned),
        }
    }

    /// Asks for the drop, and waits for it. Only a call in a detached Tokio task lives to see this return.
    pub(in crate::workflow) async fn request(&self) {
        self.0.send_replace(true);
        self.0.closed().await;
    }
}

//! Reads terminal events on a thread, one at a time and only on request.
//!
//! Nothing reads from the terminal between two requests, so that `ssh-keygen` can prompt for a passphrase.

use std::io;
use std::sync::mpsc;

use agentcoord_views::error::CliError;
use agentcoord_views::operations::threads::start_thread;
use crossterm::event::{self, Event};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// The source of key presses, pasted text and window resizes.
pub(super) struct Keyboard {
    requests: mpsc::Sender<()>,
    events: UnboundedReceiver<io::Result<Event>>,
    has_pending_request: bool,
}

impl Keyboard {
    pub(super) fn open() -> Result<Self, CliError> {
        let (requests, request_receiver) = mpsc::channel();
        let (event_sender, events) = unbounded_channel();

        // The thread is never joined, because it may never return from a read.
        start_thread("agentcoord-keys", move || {
            for () in request_receiver {
                if event_sender.send(event::read()).is_err() {
                    break;
                }
            }
        })?;

        Ok(Self {
            requests,
            events,
            has_pending_request: false,
        })
    }

    /// Waits for the next event.
    ///
    /// # Cancel safety
    /// If this is cancelled, the next call returns the event.
    pub(super) async fn next_event(&mut self) -> Result<Event, CliError> {
        let thread_is_gone = || CliError::internal("could not read from the terminal", "the input thread has exited");

        if !self.has_pending_request {
            self.has_pending_request = true;
            self.requests.send(()).map_err(|_| thread_is_gone())?;
        }

        let event = self.events.recv().await.ok_or_else(thread_is_gone)?;
        self.has_pending_request = false;
        event.map_err(|cause| CliError::internal("could not read from the terminal", cause))
    }
}

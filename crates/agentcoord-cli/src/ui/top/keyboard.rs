//! The keyboard: a thread that reads one event of the terminal each time it is asked.
//!
//! Between two events nothing reads, so that `ssh-keygen` can ask for a passphrase.

use std::io;
use std::sync::mpsc;

use crossterm::event::{self, Event};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::error::CliError;
use crate::process::start_thread;

/// The keys that a person presses, pasted text, and new sizes of the window.
pub(super) struct Keyboard {
    ask: mpsc::Sender<()>,
    events: UnboundedReceiver<io::Result<Event>>,
    asked: bool,
}

impl Keyboard {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system refuses a thread.
    pub(super) fn open() -> Result<Self, CliError> {
        let (ask, asked) = mpsc::channel();
        let (sender, events) = unbounded_channel();
        let read = move || while asked.recv().is_ok() && sender.send(event::read()).is_ok() {};
        // Nothing waits for the end of the thread, because it may never return from a read.
        start_thread("agentcoord-keys", read)?;
        Ok(Self {
            ask,
            events,
            asked: false,
        })
    }

    /// Waits for the next event.
    ///
    /// # Errors
    /// When the terminal cannot be read.
    ///
    /// # Cancel safety
    /// Cancel-safe: the next call returns the event.
    pub(super) async fn next(&mut self) -> Result<Event, CliError> {
        let gone = || CliError::internal("the terminal cannot be read", "it is gone");
        if !std::mem::replace(&mut self.asked, true) {
            self.ask.send(()).map_err(|_| gone())?;
        }
        let event = self.events.recv().await.ok_or_else(gone)?;
        self.asked = false;
        event.map_err(|cause| CliError::internal("the terminal cannot be read", cause))
    }
}

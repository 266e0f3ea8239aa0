//! What ends a command that shows something until it is stopped: a signal, the end of its reader, or the key `q`.

use std::io::Read;
use std::pin::Pin;

use agentcoord_system::terminal::{Keys, reader_gone};

use super::{Signals, in_thread};
use crate::error::CliError;
use crate::exit::Exit;

/// The possible ends of a command.
pub(crate) struct Ending {
    signals: Signals,
    /// Resolves when the reader of stdout is gone, or the key was pressed.
    done: Pin<Box<dyn Future<Output = ()>>>,
    _keyboard: Option<Keys>,
}

impl Ending {
    /// Catches signals, and the end of the reader of stdout.
    ///
    /// # Errors
    /// When the system refuses a signal handler or a thread.
    pub(crate) fn of_output() -> Result<Self, CliError> {
        let gone = in_thread("agentcoord-stdout", reader_gone)?;
        Ok(Self {
            signals: Signals::of_ending()?,
            done: Box::pin(gone),
            _keyboard: None,
        })
    }

    /// As [`Ending::of_output`], and also ends with the key `q`.
    ///
    /// # Errors
    /// As [`Ending::of_output`].
    pub(crate) fn of_screen() -> Result<Self, CliError> {
        let ending = Self::of_output()?;
        let Some(keyboard) = Keys::read_singly() else {
            return Ok(ending);
        };
        let quit = in_thread("agentcoord-keys", is_quit)?;
        let done = async move {
            tokio::select! {
                () = ending.done => {}
                () = quit => {}
            }
        };
        Ok(Self {
            signals: ending.signals,
            done: Box::pin(done),
            _keyboard: Some(keyboard),
        })
    }

    /// Waits for the end, and returns the exit code. Call it no more afterwards.
    pub(crate) async fn next(&mut self) -> Exit {
        tokio::select! {
            exit = self.signals.next() => exit,
            () = &mut self.done => Exit::Done,
        }
    }
}

/// Waits for the key `q`. Returns false when there are no more keys.
fn is_quit() -> bool {
    std::io::stdin()
        .lock()
        .bytes()
        .map_while(Result::ok)
        .any(|key| key == b'q')
}

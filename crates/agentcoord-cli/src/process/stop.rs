//! What stops a command that would otherwise keep showing updates: a signal, a closed stdout, or the `q` key.

use std::io::Read;
use std::pin::Pin;

use agentcoord_system::terminal::{Keys, wait_for_stdout_close};
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::signals::Signals;
use super::threads::wait_in_thread;

/// The events that stop a long-running command.
pub(crate) struct StopConditions {
    signals: Signals,
    /// Resolves when stdout is closed, or `q` is pressed.
    finished: Pin<Box<dyn Future<Output = ()>>>,
    /// Restores the terminal when it's dropped.
    _keyboard: Option<Keys>,
}

impl StopConditions {
    /// Stops on a signal, or when nobody is reading stdout anymore.
    pub(crate) fn for_output() -> Result<Self, CliError> {
        let stdout_closed = wait_in_thread("agentcoord-stdout", wait_for_stdout_close)?;

        Ok(Self {
            signals: Signals::catch_termination()?,
            finished: Box::pin(stdout_closed),
            _keyboard: None,
        })
    }

    /// Like [`StopConditions::for_output`], but also stops on `q` if there's a terminal.
    pub(crate) fn for_screen() -> Result<Self, CliError> {
        let output = Self::for_output()?;
        let Some(keyboard) = Keys::read_singly() else {
            return Ok(output);
        };

        let quit_pressed = wait_in_thread("agentcoord-keys", wait_for_quit_key)?;
        let finished = async move {
            tokio::select! {
                () = output.finished => {}
                () = quit_pressed => {}
            }
        };

        Ok(Self {
            signals: output.signals,
            finished: Box::pin(finished),
            _keyboard: Some(keyboard),
        })
    }

    /// Waits for one of the conditions, and returns the exit code. Don't call it again after it has returned.
    pub(crate) async fn next(&mut self) -> Exit {
        tokio::select! {
            exit = self.signals.next() => exit,
            () = &mut self.finished => Exit::Done,
        }
    }
}

/// Returns false if stdin ends before `q` is pressed.
fn wait_for_quit_key() -> bool {
    std::io::stdin()
        .lock()
        .bytes()
        .map_while(Result::ok)
        .any(|key| key == b'q')
}

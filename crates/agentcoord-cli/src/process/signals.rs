//! Catches signals, so that a command can clean up or pass them on before it exits.

use std::time::Duration;

use agentcoord_system::signals::{self, Caught, Signal};
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use anyhow::Context as _;

/// A set of signals that this process is catching.
#[derive(Debug)]
pub(crate) struct Signals(pub(crate) Caught);

impl Signals {
    pub(crate) fn catch(signals: &[Signal]) -> Result<Self, CliError> {
        let caught = Caught::of(signals).context("could not install a signal handler")?;
        Ok(Self(caught))
    }

    /// Catches the signals that ask a process to exit.
    pub(crate) fn catch_termination() -> Result<Self, CliError> {
        Self::catch(signals::ENDING)
    }

    /// Catches the signals that are forwarded to a child process.
    pub(crate) fn catch_forwarded() -> Result<Self, CliError> {
        Self::catch(signals::FORWARDED)
    }

    /// Waits for the next signal, and returns the exit code that stands for it.
    pub(crate) async fn next(&mut self) -> Exit {
        self.wait().await.into()
    }

    /// Waits for the next signal.
    pub(crate) async fn wait(&mut self) -> Signal {
        self.0.next().await
    }

    /// Returns a signal that has already arrived, if any.
    pub(crate) async fn take_pending(&mut self) -> Option<Signal> {
        // Polling once isn't enough, because the runtime only delivers signals while it waits for something.
        tokio::time::timeout(Duration::from_millis(1), self.wait()).await.ok()
    }
}

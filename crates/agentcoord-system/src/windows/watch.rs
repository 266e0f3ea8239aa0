//! Waits until another process writes to a file, by polling at short intervals.
//!
//! If a file stays open, Windows only reports a write once it's flushed to disk.

use std::fs::File;
use std::io::Result;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use super::files::is_named;
use crate::watch::{Noticed, POLL_INTERVAL};

/// Waits for writes to a file, on a dedicated thread.
#[derive(Debug)]
pub struct Listener {
    /// `None` once the file has been removed.
    file: Option<File>,
    woken: Receiver<()>,
}

/// Interrupts a [`Listener`]'s wait. Dropping it stops the listener.
#[derive(Debug)]
pub struct Waker(Sender<()>);

impl Waker {
    /// Interrupts the wait.
    pub fn wake(&self) {
        // The listener may already be gone.
        self.0.send(()).unwrap_or_default();
    }
}

impl Listener {
    /// Starts watching a file.
    ///
    /// # Errors
    /// Fails if the file can't be opened.
    pub fn on(path: &Path) -> Result<(Waker, Self)> {
        let (waker, woken) = channel();
        let file = Some(File::open(path)?);
        Ok((Waker(waker), Self { file, woken }))
    }

    /// Waits until there may have been a write, or for the waker. Returns `None` if the waker was dropped.
    pub fn wait(&mut self, _: Option<Duration>) -> Option<Noticed> {
        if self.woken.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
            return None;
        }

        // Close the file once it's been removed, so that the removal is only reported once.
        let is_removed = self.file.as_ref().is_some_and(|file| !is_named(file));
        self.file.take_if(|_| is_removed);
        Some(if is_removed { Noticed::Removed } else { Noticed::Writes })
    }
}

/// Notifies an async task about writes to a file.
#[derive(Debug)]
pub struct Changes;

impl Changes {
    /// Starts watching a file.
    pub fn of(_: &Path) -> Result<Self> {
        Ok(Self)
    }

    /// Waits until there may have been a write. Cancel-safe.
    pub async fn next(&self) -> Result<Noticed> {
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(Noticed::Writes)
    }
}

//! Waits until another process writes to a file, by a look at short intervals.
//!
//! Windows notices a write to a file that stays open only when it writes the file to the disk.

use std::fs::File;
use std::io::Result;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use super::files::is_named;
use crate::watch::{Noticed, POLLING};

/// Waits for writes to a file, on a thread of its own.
#[derive(Debug)]
pub struct Listener {
    /// None after the file was removed.
    file: Option<File>,
    woken: Receiver<()>,
}

/// Interrupts the wait of a [`Listener`], and ends the listener on drop.
#[derive(Debug)]
pub struct Waker(Sender<()>);

impl Waker {
    /// Interrupts the wait.
    pub fn wake(&self) {
        // The listener may have ended.
        self.0.send(()).unwrap_or_default();
    }
}

impl Listener {
    /// Starts to watch a file.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn on(path: &Path) -> Result<(Waker, Self)> {
        let (waker, woken) = channel();
        Ok((
            Waker(waker),
            Self {
                file: Some(File::open(path)?),
                woken,
            },
        ))
    }

    /// Waits until there may be a write, or for the waker. Returns none when the waker was dropped.
    pub fn wait(&mut self, _: Option<Duration>) -> Option<Noticed> {
        if self.woken.recv_timeout(POLLING) == Err(RecvTimeoutError::Disconnected) {
            return None;
        }
        let is_removed = self.file.as_ref().is_some_and(|file| !is_named(file));
        self.file.take_if(|_| is_removed);
        Some(if is_removed { Noticed::Removed } else { Noticed::Writes })
    }
}

/// Notifications about writes to a file, for a task.
#[derive(Debug)]
pub struct Changes;

impl Changes {
    /// Starts to watch a file.
    pub fn of(_: &Path) -> Result<Self> {
        Ok(Self)
    }

    /// Waits until there may be a write. It can be dropped at any time.
    pub async fn next(&self) -> Result<Noticed> {
        tokio::time::sleep(POLLING).await;
        Ok(Noticed::Writes)
    }
}

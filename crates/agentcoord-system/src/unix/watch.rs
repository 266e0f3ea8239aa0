//! Waits until another process writes to a file.

use std::io::{Read, Result, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;

use self::file_watch::FileWatch;
use crate::watch::{Noticed, POLL_INTERVAL};

#[cfg_attr(not(any(target_os = "macos", feature = "portable")), path = "file_watch_linux.rs")]
#[cfg_attr(any(target_os = "macos", feature = "portable"), path = "file_watch_portable.rs")]
mod file_watch;

/// Waits for writes to a file, on a dedicated thread.
#[derive(Debug)]
pub struct Listener {
    /// If `None`, the file is checked every [`POLL_INTERVAL`].
    watch: Option<FileWatch>,
    woken: UnixStream,
}

/// Interrupts a [`Listener`]'s wait. Dropping it stops the listener.
#[derive(Debug)]
pub struct Waker(UnixStream);

impl Waker {
    /// Interrupts the wait.
    pub fn wake(&self) {
        // This only fails if the buffer is full, in which case the thread has already been notified.
        drop((&self.0).write(&[0]));
    }
}

impl Listener {
    /// Starts watching a file.
    ///
    /// # Errors
    /// Fails if the system has run out of file descriptors.
    pub fn on(path: &Path) -> Result<(Waker, Self)> {
        let (waker, woken) = UnixStream::pair()?;
        waker.set_nonblocking(true)?;
        woken.set_nonblocking(true)?;

        let listener = Self {
            watch: try_watch(path),
            woken,
        };
        Ok((Waker(waker), listener))
    }

    /// Waits for a write or the waker, for up to `timeout`. Returns `None` if the waker was dropped.
    pub fn wait(&mut self, timeout: Option<Duration>) -> Option<Noticed> {
        let timeout = if self.watch.is_some() {
            timeout
        } else {
            timeout.map(|timeout| timeout.min(POLL_INTERVAL))
        };
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());

        let mut fds = vec![PollFd::new(&self.woken, PollFlags::IN)];
        fds.extend(self.watch.iter().map(|watch| PollFd::new(watch, PollFlags::IN)));
        // If the wait is interrupted, it just returns early.
        let _ = poll(&mut fds, timeout.as_ref());

        if matches!(self.woken.read(&mut [0; 64]), Ok(0)) {
            return None;
        }

        let noticed = self.watch.as_ref().map_or(Noticed::Writes, FileWatch::drain);
        if noticed == Noticed::Removed {
            self.watch = None;
        }
        Some(noticed)
    }
}

/// Watches a file. Returns `None` if that fails, as it does once the system's limit on watches is reached.
fn try_watch(path: &Path) -> Option<FileWatch> {
    FileWatch::new(path)
        .inspect_err(|error| tracing::debug!(%error, "could not watch a file; polling it every 50 ms"))
        .ok()
}

/// Notifies an async task about writes to a file.
#[derive(Debug)]
pub struct Changes {
    /// If `None`, the file is checked every [`POLL_INTERVAL`].
    watch: Option<AsyncFd<FileWatch>>,
}

impl Changes {
    /// Starts watching a file.
    ///
    /// # Errors
    /// Fails if the runtime can't wait for notifications.
    pub fn of(path: &Path) -> Result<Self> {
        Ok(Self {
            watch: try_watch(path).map(register_with_runtime).transpose()?,
        })
    }

    /// Waits for a write. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down.
    pub async fn next(&self) -> Result<Noticed> {
        let Some(watch) = &self.watch else {
            tokio::time::sleep(POLL_INTERVAL).await;
            return Ok(Noticed::Writes);
        };

        let mut ready = watch.readable().await?;
        let noticed = watch.get_ref().drain();
        ready.clear_ready();
        Ok(noticed)
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        // Closing an inotify descriptor blocks for about 10 ms, which would stall every other task on this thread.
        if let (Some(watch), Ok(runtime)) = (self.watch.take(), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(watch));
        }
    }
}

#[allow(
    deprecated,
    reason = "the replacement is unsafe, and moving in the watch meets all of its requirements"
)]
fn register_with_runtime(watch: FileWatch) -> Result<AsyncFd<FileWatch>> {
    AsyncFd::new(watch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_wakes_on_writes_and_stops_when_its_waker_is_dropped() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("file");
        std::fs::write(&path, "").expect("writable");
        let (waker, mut listener) = Listener::on(&path).expect("a watch");

        std::fs::write(&path, "x").expect("writable");
        assert_eq!(listener.wait(None), Some(Noticed::Writes));

        waker.wake();
        assert_eq!(listener.wait(None), Some(Noticed::Writes));

        drop(waker);
        assert_eq!(listener.wait(None), None);
    }

    #[test]
    fn touching_a_file_is_not_mistaken_for_removal() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("watched");
        std::fs::write(&path, "").expect("writable");
        let (_waker, mut listener) = Listener::on(&path).expect("a watch");

        let file = std::fs::File::open(&path).expect("created");
        file.set_modified(std::time::SystemTime::UNIX_EPOCH)
            .expect("its own file");
        assert_eq!(listener.wait(None), Some(Noticed::Writes));

        std::fs::hard_link(&path, dir.path().join("backup")).expect("another name");
        assert_eq!(listener.wait(None), Some(Noticed::Writes));

        std::fs::remove_file(&path).expect("it is there");
        while listener.wait(None) != Some(Noticed::Removed) {}
    }
}

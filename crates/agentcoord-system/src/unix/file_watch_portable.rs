//! Watches a file through a cross-platform library. `file_watch_linux.rs` has the same items.
//!
//! macOS uses this file. On Linux, the `portable` feature selects it for testing.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use notify::{Event, RecommendedWatcher, RecursiveMode, Watcher};

use crate::files::{FileId, id};
use crate::watch::Noticed;

/// A watched file. Its descriptor becomes readable when there are notifications.
#[derive(Debug)]
pub(super) struct FileWatch {
    /// Dropping this stops the watcher's thread.
    _watcher: RecommendedWatcher,
    notified: UnixStream,
    path: PathBuf,
    file: FileId,
}

impl FileWatch {
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        let file = id(path)?;
        let (notifier, notified) = UnixStream::pair()?;
        notifier.set_nonblocking(true)?;
        notified.set_nonblocking(true)?;

        let notify = move |event: notify::Result<Event>| {
            // Every process opens the file at startup, so ignore accesses. The write only fails if notifications are
            // already pending.
            if !event.is_ok_and(|event| event.kind.is_access()) {
                drop((&notifier).write(&[0]));
            }
        };

        let mut watcher = notify::recommended_watcher(notify).map_err(io::Error::other)?;
        watcher
            .watch(path, RecursiveMode::NonRecursive)
            .map_err(io::Error::other)?;

        Ok(Self {
            _watcher: watcher,
            notified,
            path: path.to_owned(),
            file,
        })
    }

    /// Consumes all pending notifications.
    pub(super) fn drain(&self) -> Noticed {
        while matches!((&self.notified).read(&mut [0; 1024]), Ok(1..)) {}

        if id(&self.path).ok() == Some(self.file) {
            Noticed::Writes
        } else {
            Noticed::Removed
        }
    }
}

impl AsFd for FileWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.notified.as_fd()
    }
}

impl AsRawFd for FileWatch {
    fn as_raw_fd(&self) -> RawFd {
        self.notified.as_raw_fd()
    }
}

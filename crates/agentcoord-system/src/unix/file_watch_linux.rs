//! Watches a file through inotify. `file_watch_portable.rs` has the same items.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use crate::files::{FileId, id};
use crate::watch::Noticed;

/// A watched file. Its descriptor becomes readable when there are notifications.
#[derive(Debug)]
pub(super) struct FileWatch {
    inotify: OwnedFd,
    path: PathBuf,
    file: FileId,
}

impl FileWatch {
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        let inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let file = id(path)?;

        // Processes keep the file open, so deleting it shows up as an attribute change.
        inotify::add_watch(
            &inotify,
            path,
            WatchFlags::MODIFY | WatchFlags::ATTRIB | WatchFlags::MOVE_SELF,
        )?;

        Ok(Self {
            inotify,
            path: path.to_owned(),
            file,
        })
    }

    /// Consumes all pending notifications.
    pub(super) fn drain(&self) -> Noticed {
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut reader = inotify::Reader::new(&self.inotify, &mut buffer);

        loop {
            match reader.next() {
                Ok(event) if self.is_removed(event.events()) => return Noticed::Removed,
                Ok(_) | Err(Errno::INTR) => {}
                // The descriptor is non-blocking, so the read fails once no notifications are left.
                Err(_) => return Noticed::Writes,
            }
        }
    }

    /// Returns whether the file is no longer at its path. An attribute change isn't proof, since touching the file or
    /// hard-linking it for a backup causes one too. After a queue overflow, the notification may have been lost.
    fn is_removed(&self, events: ReadFlags) -> bool {
        let suspicious = ReadFlags::ATTRIB | ReadFlags::MOVE_SELF | ReadFlags::QUEUE_OVERFLOW;
        let is_replaced = || id(&self.path).ok() != Some(self.file);
        events.contains(ReadFlags::IGNORED) || (events.intersects(suspicious) && is_replaced())
    }
}

impl AsFd for FileWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inotify.as_fd()
    }
}

impl AsRawFd for FileWatch {
    fn as_raw_fd(&self) -> RawFd {
        self.inotify.as_raw_fd()
    }
}

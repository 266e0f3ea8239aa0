//! Notifies waiters of commits. Waiters in this process are notified directly, and other processes by a write to a
//! file: `wakes` if the commit affects any waiter, a file in `waiters/` if it affects a particular client, and `feed`
//! if a process is following the event log.
//!
//! Each follower holds a shared lock on the feed. A commit tries to lock the feed, which costs two system calls and no
//! write, and only writes to it if it's already locked. A lock is released when its process exits, so a commit never
//! notifies a dead follower.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use agentcoord_core::engine::Channel;
use agentcoord_core::ids::Id;
use agentcoord_system::files::{FileExt, FileId};
use agentcoord_system::fork::PerProcess;
use agentcoord_system::locks::{self, LockFile};
use agentcoord_system::watch::{Listener, Waker};
use parking_lot::Mutex;

use super::{file_lock, subscriber};
use crate::error::Fault;
use crate::layout::{Files, client_wake_file};
use crate::open;

/// The notification files, opened for writing.
#[derive(Debug)]
pub(crate) struct Signals {
    database: FileId,
    wakes: File,
    waiters: PathBuf,
    feed: LockFile,
}

impl Signals {
    /// Returns a database's files, which all its writers in this process share to save descriptors.
    pub(crate) fn open(files: &Files, database: FileId) -> Result<Arc<Self>, Fault> {
        static ALL: PerProcess<Mutex<Vec<Weak<Signals>>>> = PerProcess::new();
        let mut all = ALL.get_or_init(Mutex::default).lock();
        all.retain(|signals| signals.strong_count() > 0);

        let is_ours = |signals: &Arc<Self>| signals.database == database && signals.waiters == files.waiters;
        if let Some(signals) = all.iter().filter_map(Weak::upgrade).find(is_ours) {
            return Ok(signals);
        }

        let signals = Arc::new(Self {
            database,
            waiters: files.waiters.clone(),
            wakes: open::file(&files.wakes)?,
            feed: open::lock_file(&files.feed)?,
        });
        all.push(Arc::downgrade(&signals));
        Ok(signals)
    }

    /// Notifies everyone who's waiting on a commit's topics. Failures are safe to ignore, because the work is already
    /// committed, and waiters and followers also poll.
    pub(crate) fn send(&self, topics: &[String]) {
        let mut others_may_wait = false;
        for topic in topics {
            let is_delivered = subscriber::deliver_locally(self.database, topic);
            match Channel::from_topic(topic) {
                // A client belongs to one process, and this one is ours.
                Some(Channel::Client(_)) if is_delivered => {}
                Some(Channel::Client(client)) => {
                    self.notify_client(&client);
                    others_may_wait = true;
                }
                _ => others_may_wait = true,
            }
        }

        if others_may_wait {
            notify(&self.wakes);
        }
        self.notify_followers();
    }

    /// Notifies a client in another process. If its file doesn't exist, nobody is watching it.
    fn notify_client(&self, client: &Id) {
        // A symlink in place of the directory would redirect the write to a file outside the state directory.
        if self.waiters.is_symlink() {
            return;
        }

        if let Ok(Some(file)) = open::existing_writable_file(&client_wake_file(&self.waiters, client)) {
            notify(&file);
        }
    }

    fn notify_followers(&self) {
        match locks::try_lock(&self.feed) {
            // Every follower holds a shared lock, so there are none.
            Ok(()) => drop(locks::unlock(&self.feed)),
            Err(_) => notify(&self.feed),
        }
    }
}

/// Wakes the processes that are watching a file. Only the write matters, not what's written.
fn notify(file: &File) {
    drop(file.write_all_at(b".", 0));
}

/// Makes commits write to the feed for as long as the returned file is open.
pub(crate) fn follow(files: &Files) -> Result<LockFile, Fault> {
    // This may wait briefly, because a commit takes the lock to test for followers.
    file_lock::lock_shared(&files.feed)
}

/// Starts watching a file, so that a thread can wait for writes to it. Creates the file if it doesn't exist.
pub(crate) fn listen(path: &Path) -> Result<(Waker, Listener), Fault> {
    if let Some(dir) = path.parent() {
        open::ensure_private_directory(dir)?;
    }
    drop(open::file(path)?);
    Listener::on(path).map_err(Fault::io("watch", path))
}

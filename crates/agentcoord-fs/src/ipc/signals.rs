//! Notifies waiters of commits: those of this process directly, and other processes by writes to files: `wakes` when
//! a commit concerns any waiter, one in `waiters/` when it concerns a client, and `feed` when a process follows the event
//! log.
//!
//! A follower shares a lock on the feed. A commit tries to take this lock, which costs two system calls and no write,
//! and writes only when it is taken. The lock ends with its process, so a commit never notifies a follower that has
//! ended.

use std::fs::File;
use std::path::{Path, PathBuf};

use agentcoord_core::engine::Channel;
use agentcoord_system::files::FileExt;
use agentcoord_system::locks;
use agentcoord_system::watch::{Listener, Waker};

use super::{file_lock, subscriber};
use crate::error::Fault;
use crate::layout::{Files, wakes_of};
use crate::open;

/// The files, open for writes.
#[derive(Debug)]
pub(crate) struct Signals {
    /// Device and inode.
    database: (u64, u64),
    wakes: File,
    waiters: PathBuf,
    feed: File,
}

impl Signals {
    pub(crate) fn open(files: &Files, database: (u64, u64)) -> Result<Self, Fault> {
        Ok(Self {
            database,
            waiters: files.waiters.clone(),
            wakes: open::file(&files.wakes)?,
            feed: open::file(&files.feed)?,
        })
    }

    /// Notifies the waiters of a commit, by its topics. A failure is ignored: the work is committed, and waiters and
    /// followers also check at intervals.
    pub(crate) fn send(&self, topics: &[String]) {
        let mut others_may_wait = false;
        for topic in topics
            .iter()
            .filter(|topic| subscriber::deliver_here(self.database, topic))
        {
            others_may_wait = true;
            if let Some(Channel::Client(client)) = Channel::of(topic)
                && !self.waiters.is_symlink()
                && let Ok(Some(file)) = open::existing_for_writes(&wakes_of(&self.waiters, &client))
            {
                drop(file.write_all_at(b".", 0));
            }
        }
        if others_may_wait {
            drop(self.wakes.write_all_at(b".", 0));
        }
        match locks::try_lock(&self.feed) {
            Ok(()) => drop(locks::unlock(&self.feed)),
            Err(_) => drop(self.feed.write_all_at(b".", 0)),
        }
    }
}

/// Makes commits write to the feed for as long as the returned file is open.
pub(crate) fn follow(files: &Files) -> Result<File, Fault> {
    // A commit can hold the lock for a moment, while it tests for followers.
    file_lock::share(&files.feed)
}

/// Starts to watch a file for a thread that waits for writes. Creates it when it does not exist.
pub(crate) fn listen(path: &Path) -> Result<(Waker, Listener), Fault> {
    path.parent().map(open::directory).transpose()?;
    drop(open::file(path)?);
    Listener::on(path).map_err(Fault::io("watch", path))
}

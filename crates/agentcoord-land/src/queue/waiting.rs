//! The two events that landings wait for: a worker has exited, and the queue has changed.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord_system::locks::{self, LockFile};
use agentcoord_system::watch::{Listener, Waker};
use tokio::sync::{oneshot, watch};

use super::store::{Contents, Queue, lock_file};
use crate::error::{LandError, Result};
use crate::submission::Submission;

/// Some things happen without an event: a person moves the target, or a reservation expires.
const TICK: Duration = Duration::from_secs(1);
/// A submission is stored before its first worker starts. Until it's this old, the lack of a worker means nothing.
const START_WAIT: Duration = Duration::from_secs(60);
const WORKER_LOCK: &str = "worker.lock";

/// Follows the queue's state until it's dropped.
#[derive(Debug)]
pub(crate) struct Feed {
    /// Gets the state after each change, and at least once a second.
    pub(crate) latest: watch::Receiver<Arc<Contents>>,
    _waker: Waker,
}

impl Queue {
    /// Returns whether a submission has a live worker.
    pub fn has_worker(&self, id: &Id) -> bool {
        is_worker_alive(&self.dir_of(id))
    }

    /// Returns whether a submission is on its way.
    pub fn is_active(&self, submission: &Submission) -> bool {
        let is_starting = submission.process == 0 && submission.queued_at.elapsed().is_ok_and(|age| age < START_WAIT);
        submission.state.is_open() && (is_starting || self.has_worker(&submission.id))
    }

    /// Waits until a submission has no worker. Unless that was killed, the submission is settled by then.
    pub async fn wait_for_worker(&self, id: &Id) {
        let (sender, exited) = oneshot::channel::<()>();
        self.drop_after_worker(id, sender);
        drop(exited.await);
    }

    /// Like [`wait_for_worker`](Self::wait_for_worker), but blocks, for at most `limit`.
    pub(crate) fn block_on_worker(&self, id: &Id, limit: Duration) {
        let (sender, exited) = std::sync::mpsc::channel::<()>();
        self.drop_after_worker(id, sender);
        // The caller looks at the submission again either way.
        let _ = exited.recv_timeout(limit);
    }

    /// Marks this process as a submission's worker, until the lock is dropped or the process dies.
    pub(crate) fn lock_worker(&self, id: &Id) -> Result<LockFile> {
        lock_file(&self.dir_of(id).join(WORKER_LOCK))
    }

    /// Starts following the state. A thread does that, because a worker's own thread blocks on git.
    pub(crate) fn follow(&self) -> Result<Feed> {
        let path = self.changes_file();
        let (waker, mut listener) = Listener::on(&path).map_err(LandError::io("watch", &path))?;
        let (sender, latest) = watch::channel(self.read()?);

        let queue = self.clone();
        std::thread::spawn(move || {
            while listener.wait(Some(TICK)).is_some() {
                // If the state can't be read, keep the last one. Whoever is woken up reads it too, and reports the
                // error.
                sender.send_modify(|known| *known = queue.read().unwrap_or_else(|_| known.clone()));
            }
        });
        Ok(Feed { latest, _waker: waker })
    }

    /// Drops `value` once a submission has no worker, which closes the channel that the caller is waiting on.
    fn drop_after_worker(&self, id: &Id, value: impl Send + 'static) {
        // Without a lock file, there has never been a worker to wait for.
        let Ok(file) = open_worker_lock(&self.dir_of(id)) else {
            return;
        };
        std::thread::spawn(move || {
            // This blocks for as long as the worker holds its exclusive lock.
            drop(locks::lock_shared(&file));
            drop((file, value));
        });
    }
}

pub(super) fn is_worker_alive(dir: &Path) -> bool {
    open_worker_lock(dir).is_ok_and(|file| matches!(locks::try_lock_shared(&file), Err(TryLockError::WouldBlock)))
}

fn open_worker_lock(dir: &Path) -> std::io::Result<LockFile> {
    LockFile::open(|| File::open(dir.join(WORKER_LOCK)))
}

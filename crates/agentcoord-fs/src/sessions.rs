//! Lock files that show which processes live: one of the leader, and one for each session. They end with their process.
//!
//! The leader decides what follows from the end of a process.

use std::fs::{File, remove_file};
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::ids::Id;

use crate::ipc::file_lock;
use crate::ipc::process::Liveness;
use crate::namespace::Namespace;
use crate::open;

/// The lock that makes a process the leader of a namespace. Released on drop, and when the process ends.
#[derive(Debug)]
pub struct LeaderLock {
    _file: File,
}

impl LeaderLock {
    /// Returns the file that the leader locks. Its path identifies the namespace on this machine.
    #[must_use]
    pub fn path(namespace: &Namespace) -> &Path {
        &namespace.files().leader_lock
    }

    /// Waits until no other process is the leader, and takes the lock.
    pub fn take(namespace: &Namespace) -> Result<Self> {
        Ok(Self {
            _file: file_lock::lock(Self::path(namespace))?,
        })
    }

    /// Takes the lock if it is free; does not wait.
    #[must_use]
    pub fn take_if_free(namespace: &Namespace) -> Option<Self> {
        Some(Self {
            _file: file_lock::lock_if_free(Self::path(namespace)).ok()??,
        })
    }
}

/// The lock that shows that the process of a session lives, for processes that cannot see it. Released on drop.
#[derive(Debug)]
pub struct SessionLock {
    _file: File,
    path: PathBuf,
}

impl Drop for SessionLock {
    fn drop(&mut self) {
        // The next leader removes a file that stays.
        drop(remove_file(&self.path));
    }
}

impl SessionLock {
    /// Takes the lock of a session for its process.
    pub fn take(namespace: &Namespace, session: &Id) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::directory(&namespace.files().sessions)?;
        let path = path(namespace, session);
        // Other processes take this lock only for a moment, to test it.
        Ok(Self {
            _file: file_lock::lock(&path)?,
            path,
        })
    }
}

/// Returns the sessions that have or had a lock here.
#[must_use]
pub fn locked_sessions(namespace: &Namespace) -> Vec<Id> {
    let files = open::entries(&namespace.files().sessions).unwrap_or_default();
    files
        .iter()
        .filter_map(|path| path.file_name()?.to_str()?.parse().ok())
        .collect()
}

/// Returns whether the process that holds a session lives, according to its lock; `Unknown` when there is no lock here.
#[must_use]
pub fn liveness(namespace: &Namespace, session: &Id) -> Liveness {
    match file_lock::is_locked(&path(namespace, session)) {
        Some(true) => Liveness::Alive,
        Some(false) => Liveness::Dead,
        None => Liveness::Unknown,
    }
}

/// Removes the lock file of an ended session.
pub fn forget(namespace: &Namespace, session: &Id) {
    // The file may not exist.
    drop(remove_file(path(namespace, session)));
}

fn path(namespace: &Namespace, session: &Id) -> PathBuf {
    namespace.files().sessions.join(session.as_str())
}

//! Lock files that show which processes are alive: one for the leader, and one per session. Each lock is released when
//! its process exits.
//!
//! The leader decides what to do when a process exits.

use std::fs::remove_file;
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::ids::Id;
use agentcoord_system::locks::LockFile;

use crate::ipc::file_lock;
use crate::ipc::process::Liveness;
use crate::namespace::Namespace;
use crate::open;

/// The lock that makes a process a namespace's leader. It's released on drop, or when the process exits.
#[derive(Debug)]
pub struct LeaderLock {
    _file: LockFile,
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

    /// Takes the lock if it's free, without waiting.
    #[must_use]
    pub fn take_if_free(namespace: &Namespace) -> Option<Self> {
        Some(Self {
            _file: file_lock::lock_if_free(Self::path(namespace)).ok()??,
        })
    }
}

/// A lock that shows that a session's process is alive, to processes that can't see it directly. It's released on drop.
#[derive(Debug)]
pub struct SessionLock {
    _file: LockFile,
    path: PathBuf,
}

impl Drop for SessionLock {
    fn drop(&mut self) {
        // If the file is left behind, the next leader removes it.
        drop(remove_file(&self.path));
    }
}

impl SessionLock {
    /// Takes a session's lock for the current process.
    pub fn take(namespace: &Namespace, session: &Id) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::directory(&namespace.files().sessions)?;
        let path = path(namespace, session);
        // Other processes only hold this lock briefly, to test it.
        Ok(Self {
            _file: file_lock::lock(&path)?,
            path,
        })
    }
}

/// Returns the sessions that have a lock file here, whether or not it's still locked.
#[must_use]
pub fn locked_sessions(namespace: &Namespace) -> Vec<Id> {
    let files = open::entries(&namespace.files().sessions).unwrap_or_default();
    files
        .iter()
        .filter_map(|path| path.file_name()?.to_str()?.parse().ok())
        .collect()
}

/// Checks a session's lock to see whether its process is alive. Returns `Unknown` if there's no lock file here.
#[must_use]
pub fn liveness(namespace: &Namespace, session: &Id) -> Liveness {
    match file_lock::is_locked(&path(namespace, session)) {
        Some(true) => Liveness::Alive,
        Some(false) => Liveness::Dead,
        None => Liveness::Unknown,
    }
}

/// Removes the lock file of a session that has ended.
pub fn forget(namespace: &Namespace, session: &Id) {
    // The file may not exist.
    drop(remove_file(path(namespace, session)));
}

fn path(namespace: &Namespace, session: &Id) -> PathBuf {
    namespace.files().sessions.join(session.as_str())
}

//! Lock files that show which processes are alive: one for the leader, and one per session. Each lock is released when
//! its process exits.
//!
//! The leader decides what to do when a process exits.

use std::fs::remove_file;
use std::io::Write;
use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::agent::ProcessIdentity;
use agentcoord_core::ids::Id;
use agentcoord_system::locks::LockFile;

use crate::error::Fault;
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
    pub fn try_take(namespace: &Namespace) -> Option<Self> {
        let file = file_lock::try_lock(Self::path(namespace)).ok()??;
        Some(Self { _file: file })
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
        remove_files(&self.path);
    }
}

impl SessionLock {
    /// Takes a session's lock for the current process.
    pub fn take(namespace: &Namespace, session: &Id) -> Result<Self> {
        // The directory may have been removed since the namespace was opened.
        open::ensure_private_directory(&namespace.files().sessions)?;
        let path = session_lock_path(namespace, session);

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
    let files = open::list_directory(&namespace.files().sessions).unwrap_or_default();
    files
        .iter()
        .filter_map(|path| path.file_name()?.to_str()?.parse().ok())
        .collect()
}

/// Checks a session's lock to see whether its process is alive. Returns `Unknown` if there's no lock file here.
#[must_use]
pub fn liveness(namespace: &Namespace, session: &Id) -> Liveness {
    match file_lock::is_locked(&session_lock_path(namespace, session)) {
        Some(true) => Liveness::Alive,
        Some(false) => Liveness::Dead,
        None => Liveness::Unknown,
    }
}

/// Removes the lock file of a session that has ended.
pub fn remove_lock_file(namespace: &Namespace, session: &Id) {
    remove_files(&session_lock_path(namespace, session));
}

fn remove_files(lock_path: &Path) {
    // They may not exist.
    drop(remove_file(heir_path(lock_path)));
    drop(remove_file(lock_path));
}

/// Records a session's *heir*: a command that still needs its locks if the session's own process is killed.
pub fn record_heir(namespace: &Namespace, session: &Id, heir: &ProcessIdentity) -> Result<()> {
    let path = heir_path(&session_lock_path(namespace, session));
    // An earlier heir's line may be longer, but only the first one is read.
    let line = format!(
        "{} {} {} {}\n",
        heir.pid, heir.started, heir.pid_namespace, heir.boot_id
    );
    Ok(open::file(&path)?
        .write_all(line.as_bytes())
        .map_err(Fault::io("write", &path))?)
}

/// Returns a session's heir, if it has one.
#[must_use]
pub fn find_heir(namespace: &Namespace, session: &Id) -> Option<ProcessIdentity> {
    let text = open::read_text(&heir_path(&session_lock_path(namespace, session))).ok()??;
    let mut fields = text.lines().next()?.splitn(4, ' ');

    Some(ProcessIdentity {
        pid: fields.next()?.parse().ok()?,
        started: fields.next()?.parse().ok()?,
        pid_namespace: fields.next()?.parse().ok()?,
        boot_id: fields.next()?.to_owned(),
    })
}

fn heir_path(lock_path: &Path) -> PathBuf {
    lock_path.with_extension("heir")
}

fn session_lock_path(namespace: &Namespace, session: &Id) -> PathBuf {
    namespace.files().sessions.join(session.as_str())
}

//! Names of the files of a state directory. No other file of this crate names one.

use std::path::{Path, PathBuf};

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};

/// Longest name of a namespace, in bytes.
const NAMESPACE_BYTES: usize = 64;

/// Prefix of directories that are being deleted.
const PURGED: &str = ".purged-";

/// Returns the file with the name of the state directory's own namespace.
pub(crate) fn own_namespace(state_dir: &Path) -> PathBuf {
    state_dir.join("namespace")
}

/// Returns the file with the host id of a state directory.
pub(crate) fn host(state_dir: &Path) -> PathBuf {
    state_dir.join("host")
}

/// Returns the link to the git directory to which this state belongs, when that is on a file system of no disk of this
/// machine.
pub(crate) fn repository(state_dir: &Path) -> PathBuf {
    state_dir.join("repository")
}

/// Returns the directory in a repository that names its state directories: it has an empty file with the name of each.
pub(crate) fn elsewhere(beside: &Path) -> PathBuf {
    beside.join("elsewhere")
}

/// Returns the directory for the namespaces that a copy of a state directory has brought along.
pub(crate) fn copied(state_dir: &Path, id: &Id) -> PathBuf {
    state_dir.join(format!("copied-{}", &id.as_str()[..8]))
}

/// Returns the file for the next content of a file, before it is renamed over the file.
pub(crate) fn draft(path: &Path) -> PathBuf {
    path.with_extension(format!("draft-{}", std::process::id()))
}

pub(crate) fn namespaces(state_dir: &Path) -> PathBuf {
    state_dir.join("namespaces")
}

pub(crate) fn namespace(state_dir: &Path, name: &str) -> Result<PathBuf> {
    let legal = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    if name.is_empty() || name.len() > NAMESPACE_BYTES || name.starts_with('.') || !name.bytes().all(legal) {
        return Err(Error::invalid(
            "namespace",
            name,
            "1 to 64 letters, digits, `.`, `_` or `-`, not beginning with `.`",
        ));
    }
    Ok(namespaces(state_dir).join(name))
}

/// Returns a new name for the directory of a namespace that is being deleted. No namespace can have such a name.
pub(crate) fn purged(namespace: &Path, id: &Id) -> PathBuf {
    namespace.with_file_name(format!("{PURGED}{id}"))
}

/// Returns whether a path is one of [`purged`].
pub(crate) fn is_purged(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.to_string_lossy().starts_with(PURGED))
}

/// Returns the file that is written to after a commit that concerns the tickets of a client. Clients share 256 files, so a
/// killed process leaves nothing to delete.
pub(crate) fn wakes_of(waiters: &Path, client: &Id) -> PathBuf {
    waiters.join(&client.as_str()[..2])
}

/// The files of one namespace.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    /// The directory itself.
    pub(crate) directory: PathBuf,
    /// The SQLite database.
    pub(crate) database: PathBuf,
    /// The write-ahead log of the database, and the index of the log.
    pub(crate) database_log: [PathBuf; 2],
    /// The database as an earlier release has left it, before it was converted.
    pub(crate) earlier_database: PathBuf,
    /// What the files had when Redis, which had more, lost the workspace.
    pub(crate) lost_database: PathBuf,
    /// The mode word, 8 bytes.
    pub(crate) mode: PathBuf,
    /// Locked while the mode changes.
    pub(crate) mode_lock: PathBuf,
    /// First lock of the turnstile, for processes that wait to write.
    pub(crate) queue_lock: PathBuf,
    /// Second lock of the turnstile, for the process that writes.
    pub(crate) writer_lock: PathBuf,
    /// Locked by the process that is the leader.
    pub(crate) leader_lock: PathBuf,
    /// Directory with one file per session of a process, which is locked while that process lives.
    pub(crate) sessions: PathBuf,
    /// Written to after a commit that concerns waiters.
    pub(crate) wakes: PathBuf,
    /// Directory of the files of [`wakes_of`].
    pub(crate) waiters: PathBuf,
    /// Heads of the audit log that this host has sealed.
    pub(crate) audit_head: PathBuf,
    /// Locked by processes that follow the event log, and written to after every commit while it is locked.
    pub(crate) feed: PathBuf,
    /// Directory of the journals of Redis' answers. Each process has a slot of two files.
    pub(crate) journals: PathBuf,
    /// How far the journals and the replica go.
    pub(crate) watermarks: PathBuf,
    /// Since when Redis is healthy, as commands have seen it.
    pub(crate) redis_health: PathBuf,
    /// The URL of the Redis that has served the namespace, without a password.
    pub(crate) redis_url: PathBuf,
    /// The retention that a command was last configured with.
    pub(crate) retention: PathBuf,
    /// When a process last pruned and sealed in place of a leader.
    pub(crate) upkeep: PathBuf,
}

impl Files {
    pub(crate) fn of(directory: PathBuf) -> Self {
        let file = |name: &str| directory.join(name);
        Self {
            database: file("agentcoord.db"),
            database_log: [file("agentcoord.db-wal"), file("agentcoord.db-shm")],
            earlier_database: file("agentcoord.db.earlier"),
            lost_database: file("agentcoord.db.lost"),
            mode: file("mode"),
            mode_lock: file("mode.lock"),
            queue_lock: file("queue.lock"),
            writer_lock: file("writer.lock"),
            leader_lock: file("leader.lock"),
            sessions: file("sessions"),
            wakes: file("wakes"),
            waiters: file("waiters"),
            audit_head: file("audit.head"),
            feed: file("feed"),
            journals: file("journals"),
            watermarks: file("watermarks"),
            redis_health: file("redis.health"),
            redis_url: file("redis.url"),
            retention: file("retention"),
            upkeep: file("upkeep"),
            directory,
        }
    }

    /// Returns the two files of a journal's slot.
    pub(crate) fn journal(&self, slot: usize) -> [PathBuf; 2] {
        ["a", "b"].map(|half| self.journals.join(format!("{slot}.{half}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_names_cannot_leave_the_state_directory() {
        let dir = Path::new("/s");
        for bad in ["", ".", "..", ".hidden", "a/b", "a\0b", "ä", "a b", &"x".repeat(65)] {
            assert!(namespace(dir, bad).is_err(), "{bad:?}");
        }
        for good in ["a", "my-project_2.x", &"x".repeat(64)] {
            assert!(namespace(dir, good).is_ok(), "{good:?}");
        }
    }
}

//! The names of the files in a state directory. They're all defined here, and nowhere else in this crate.

use std::path::{Path, PathBuf};

use agentcoord_core::ids::Id;
use agentcoord_core::{Error, Result};

/// The maximum length of a namespace's name, in bytes.
const MAX_NAMESPACE_BYTES: usize = 64;

/// The prefix for directories that are being deleted.
const PURGED_PREFIX: &str = ".purged-";

/// Returns the file that names the state directory's default namespace.
pub(crate) fn default_namespace_file(state_dir: &Path) -> PathBuf {
    state_dir.join("namespace")
}

/// Returns the file that holds a state directory's host ID.
pub(crate) fn host_id_file(state_dir: &Path) -> PathBuf {
    state_dir.join("host")
}

/// Returns the link back to the git directory that this state belongs to. It only exists if that directory isn't on a
/// local disk.
pub(crate) fn repository_link(state_dir: &Path) -> PathBuf {
    state_dir.join("repository")
}

/// Returns the directory in a repository that lists its state directories, with an empty file named after each.
pub(crate) fn relocation_index(default_dir: &Path) -> PathBuf {
    default_dir.join("elsewhere")
}

/// Returns the directory in which a copied state directory sets aside the namespaces that came with it.
pub(crate) fn set_aside_dir(state_dir: &Path, id: &Id) -> PathBuf {
    state_dir.join(format!("copied-{}", &id.as_str()[..8]))
}

/// Returns the temporary file that new contents are written to before it's renamed over `path`.
pub(crate) fn temp_file(path: &Path) -> PathBuf {
    path.with_extension(format!("draft-{}", std::process::id()))
}

pub(crate) fn namespaces_dir(state_dir: &Path) -> PathBuf {
    state_dir.join("namespaces")
}

pub(crate) fn namespace_dir(state_dir: &Path, name: &str) -> Result<PathBuf> {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
    if name.is_empty() || name.len() > MAX_NAMESPACE_BYTES || name.starts_with('.') || !name.bytes().all(is_allowed) {
        return Err(Error::invalid(
            "namespace",
            name,
            "1 to 64 letters, digits, `.`, `_` or `-`, not starting with `.`",
        ));
    }

    Ok(namespaces_dir(state_dir).join(name))
}

/// Returns the start of the names of a namespace's additional directories. It's never a valid namespace name.
pub(crate) fn additional_prefix(name: &str) -> String {
    format!("{name}@")
}

/// Returns the namespace's name within the name of one of its directories, such as `shop` for `shop@1a2b3c4d`.
pub(crate) fn namespace_name(directory_name: &str) -> &str {
    directory_name.split_once('@').map_or(directory_name, |(name, _)| name)
}

/// Returns the name to give a namespace's directory while it's being deleted. It's never a valid namespace name.
pub(crate) fn purged_dir(namespace: &Path, id: &Id) -> PathBuf {
    namespace.with_file_name(format!("{PURGED_PREFIX}{id}"))
}

/// Returns whether a path came from [`purged_dir`].
pub(crate) fn is_purged(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| name.to_string_lossy().starts_with(PURGED_PREFIX))
}

/// Returns the file that's written to after a commit that affects a client's tickets. All clients share 256 files, so a
/// killed process leaves nothing to clean up.
pub(crate) fn client_wake_file(waiters: &Path, client: &Id) -> PathBuf {
    waiters.join(&client.as_str()[..2])
}

/// The files of one namespace.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    /// The directory itself.
    pub(crate) directory: PathBuf,
    /// The SQLite database.
    pub(crate) database: PathBuf,
    /// The database's write-ahead log, and the log's index.
    pub(crate) database_log: [PathBuf; 2],
    /// A copy of the database as an earlier release left it, made before converting it.
    pub(crate) earlier_database: PathBuf,
    /// A copy of the database, made when Redis lost the workspace while it was ahead of SQLite.
    pub(crate) lost_database: PathBuf,
    /// The mode word, 8 bytes.
    pub(crate) mode: PathBuf,
    /// Locked while the mode changes.
    pub(crate) mode_lock: PathBuf,
    /// The first half of the write lock, where processes queue to write.
    pub(crate) queue_lock: PathBuf,
    /// The second half of the write lock, held by the process that's writing.
    pub(crate) writer_lock: PathBuf,
    /// Locked by the process that's syncing.
    pub(crate) sync_lock: PathBuf,
    /// Locked by the leader.
    pub(crate) leader_lock: PathBuf,
    /// A directory with one file per process-bound session, which stays locked while that process is alive.
    pub(crate) sessions: PathBuf,
    /// Written to after a commit that affects waiters.
    pub(crate) wakes: PathBuf,
    /// The directory for the files that [`client_wake_file`] returns.
    pub(crate) waiters: PathBuf,
    /// The audit log heads that this host has sealed.
    pub(crate) audit_head: PathBuf,
    /// Locked by processes that follow the event log, and written to after every commit while it is locked.
    pub(crate) feed: PathBuf,
    /// The directory for the journals of Redis's replies. Each process has a slot with two files.
    pub(crate) journals: PathBuf,
    /// The last events in the journals, in the replica and on the disk.
    pub(crate) watermarks: PathBuf,
    /// When Redis became healthy, as observed by commands.
    pub(crate) redis_health: PathBuf,
    /// The URL of the Redis server that the namespace has used, without its password.
    pub(crate) redis_url: PathBuf,
    /// The retention that a command was last configured with.
    pub(crate) retention: PathBuf,
    /// Which of the namespace's directories was last used to write to a shared server.
    pub(crate) current: PathBuf,
    /// When a process last pruned and sealed on the leader's behalf.
    pub(crate) upkeep: PathBuf,
}

impl Files {
    pub(crate) fn new(directory: PathBuf) -> Self {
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
            sync_lock: file("sync.lock"),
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
            current: file("current"),
            upkeep: file("upkeep"),
            directory,
        }
    }

    /// Returns the files of an additional directory. All of a namespace's directories share `current`.
    pub(crate) fn additional(&self, directory_name: &str) -> Self {
        Self {
            current: self.current.clone(),
            ..Self::new(self.directory.with_file_name(directory_name))
        }
    }

    /// Returns the two files of a journal slot.
    pub(crate) fn journal(&self, slot: usize) -> [PathBuf; 2] {
        ["a", "b"].map(|suffix| self.journals.join(format!("{slot}.{suffix}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_names_cannot_leave_the_state_directory() {
        let dir = Path::new("/s");
        for bad in ["", ".", "..", ".hidden", "a/b", "a\0b", "ä", "a b", &"x".repeat(65)] {
            assert!(namespace_dir(dir, bad).is_err(), "{bad:?}");
        }
        for good in ["a", "my-project_2.x", &"x".repeat(64)] {
            assert!(namespace_dir(dir, good).is_ok(), "{good:?}");
        }
    }
}

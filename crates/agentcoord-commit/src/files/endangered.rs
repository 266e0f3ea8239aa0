//! Lists the files that others would lose if a whole checkout changed under them.

use std::fmt;

use agentcoord::backend::Store;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord_util::escape::mention;

use super::agent_locks::{applies_in_checkout, is_automatic};

/// A file that another agent holds.
#[derive(Debug)]
pub struct EndangeredFile {
    /// The file or directory.
    pub path: LockPath,
    /// The lock on it.
    pub lock: Lock,
}

impl fmt::Display for EndangeredFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", mention(&self.path), mention(&self.lock.name))
    }
}

/// Lists the files in a checkout that are held by anyone but the owner at `own_path`.
///
/// Unlike an edit, a tree-wide command would also destroy the work of the agent's parent and subagents, so their locks
/// count too. The exception is a lock that an ancestor took explicitly, which it shares with its descendants.
pub async fn list_endangered_files(
    store: &Store,
    own_path: &str,
    checkout: &Id,
) -> agentcoord::Result<Vec<EndangeredFile>> {
    let mut files = Vec::new();

    for (path, state) in store.locks().list().await? {
        for lock in state.holders {
            let is_inherited = !is_automatic(&lock) && own_path.starts_with(&lock.owner);
            let is_foreign = lock.owner != own_path && !is_inherited;
            if is_foreign && applies_in_checkout(&lock, checkout) && is_on_file(&lock, &path) {
                let path = path.clone();
                files.push(EndangeredFile { path, lock });
            }
        }
    }

    // An agent can have two locks on one file.
    files.dedup_by(|next, kept| next.path == kept.path && next.lock.agent == kept.lock.agent);
    Ok(files)
}

/// Whether a lock's path stands for something in a checkout, unlike a name such as `@git/index`. Hooks only lock files,
/// even if they're in a directory such as `@types`.
pub fn is_on_file(lock: &Lock, path: &LockPath) -> bool {
    is_automatic(lock) || !path.as_str().starts_with('@')
}

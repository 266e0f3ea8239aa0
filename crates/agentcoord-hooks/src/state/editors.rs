//! Records who last edited a file in each checkout on this host.
//!
//! There's one state file for each path, so a hook can get from a lock to its holder's conversation without reading any
//! others. An entry outlives its lock, because a change can conflict with other worktrees until it has landed.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::op::sha256;
use agentcoord_git::{CommitId, raw_path};
use serde::{Deserialize, Serialize};

use super::conversation::StateFile;

pub(super) const DIRECTORY_NAME: &str = "hook-editors";

/// How many entries are kept for one path. The oldest are dropped first.
const MAX_EDITORS: usize = 64;

/// An agent for which a hook has locked a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Editor {
    pub(crate) name: String,
    /// The owner path of its locks.
    pub(crate) owner: String,
    /// The name of its conversation's state file.
    pub(crate) conversation: String,
    pub(crate) checkout: Id,
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    /// Its newest lock on the file.
    pub(crate) lock: Token,
    /// The commit that was checked out when it took that lock.
    pub(crate) base: Option<CommitId>,
    /// Whether the file is part of a [`PendingCommit`](crate::PendingCommit).
    #[serde(default)]
    pub(crate) is_committing: bool,
    /// Whether it has asked to keep the lock after a commit.
    #[serde(default)]
    pub(crate) is_kept: bool,
    /// Whether it has taken the lock over from a finished subagent.
    #[serde(default)]
    pub(crate) is_inherited: bool,
}

impl Editor {
    pub(crate) fn state_file(&self, state_dir: &Path) -> StateFile {
        StateFile::named(state_dir, &self.conversation)
    }

    /// Whether this entry accounts for a hook's lock. For a moment after a lock is granted, none does.
    pub(crate) fn holds(&self, lock: &Lock) -> bool {
        lock.checkout.as_ref() == Some(&self.checkout) && lock.owner == self.owner && lock.number <= self.lock
    }
}

/// Whether two owner paths are the same, or one is above the other. Such owners never block each other.
pub(crate) fn are_related(owner: &str, other: &str) -> bool {
    owner.starts_with(other) || other.starts_with(owner)
}

/// The file that lists the editors of one path, oldest first.
#[derive(Debug)]
pub(crate) struct EditorsFile(CacheFile<Vec<Editor>>);

impl EditorsFile {
    pub(crate) fn new(state_dir: &Path, file: &LockPath) -> Self {
        let name = &sha256(file.as_str().as_bytes())[..32];
        Self(CacheFile::new(state_dir.join(DIRECTORY_NAME).join(name)))
    }

    pub(crate) fn read(&self) -> Vec<Editor> {
        self.0.read_existing().unwrap_or_default()
    }

    /// Adds an editor in place of the checkout's previous one, and returns the editors in other checkouts.
    pub(crate) fn add(&self, new: &Editor) -> Vec<Editor> {
        // An agent and its subagent can hold a file at the same time.
        let shares_file = |old: &Editor| old.owner != new.owner && are_related(&old.owner, &new.owner);

        self.update(|editors| {
            editors.retain(|old| old.checkout != new.checkout || shares_file(old));
            editors.push(new.clone());
            editors.drain(..editors.len().saturating_sub(MAX_EDITORS));

            let elsewhere = editors.iter().filter(|editor| editor.checkout != new.checkout);
            elsewhere.cloned().collect()
        })
    }

    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Vec<Editor>) -> T) -> T {
        self.0.update(change)
    }
}

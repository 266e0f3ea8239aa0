//! Lists and releases an agent's own locks.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath, ReleaseLock};
use agentcoord::core::owner::Owner;
use agentcoord::core::time::{WallMs, millis};
use agentcoord::internal::Spelling;
use agentcoord::{Error, Noun};
use agentcoord_caller::{Invocation, LockOwner, ScriptLocks};
use agentcoord_git::{Checkout, RepoPath};

use super::path_map::PathMapper;
use crate::error::Result;

/// An agent's locks in the current checkout. Those in other checkouts don't count, because the same path has different
/// changes there.
#[derive(Clone, Copy, Debug)]
pub struct AgentLocks<'a> {
    invocation: &'a Invocation,
    owner: &'a LockOwner,
    own_until: WallMs,
}

impl<'a> AgentLocks<'a> {
    /// The locks that `owner` has in the checkout where `invocation` runs. Each method reads them afresh.
    pub fn new(invocation: &'a Invocation, owner: &'a LockOwner) -> Self {
        Self {
            invocation,
            owner,
            own_until: 0,
        }
    }

    /// Acts for a command that ran at this time. A background process can't tell from its ancestors which script that
    /// command belonged to.
    #[must_use]
    pub fn for_command_at(self, time: SystemTime) -> Self {
        let own_until = millis(time.duration_since(UNIX_EPOCH).unwrap_or_default());
        Self { own_until, ..self }
    }

    /// Lists what it has locked.
    pub async fn paths(&self) -> Result<BTreeSet<LockPath>> {
        let locks = self.list().await?;
        let paths = locks.into_iter().flat_map(|lock| lock.record.paths);
        Ok(paths.collect())
    }

    /// Lists the paths that the agent locked explicitly. The locks that hooks take for it expire on their own.
    pub async fn explicit_paths(&self) -> Result<Vec<String>> {
        let locks = self.list().await?;
        let paths: BTreeSet<String> = locks
            .iter()
            .filter(|lock| !is_automatic(lock))
            .flat_map(|lock| &lock.paths)
            .map(ToString::to_string)
            .collect();
        Ok(paths.into_iter().collect())
    }

    /// Releases every lock, and returns the paths.
    pub async fn release_all(&self) -> Result<Vec<String>> {
        self.release_matching(&|_| true).await
    }

    /// Releases the locks on exactly these files, and returns their paths. Locks on their directories stay.
    pub async fn release_files(&self, checkout: &Checkout, files: &[RepoPath]) -> Result<Vec<String>> {
        let mapper = PathMapper::new(&self.invocation.settings().root, &checkout.root);
        let files = BTreeSet::from_iter(mapper.to_workspace_paths(files));
        let spelling = Spelling::of(&self.invocation.settings().root);

        self.release_matching(&|path| {
            if files.contains(path.as_str()) {
                return true;
            }
            // Git may spell the file differently from its lock.
            spelling.is_ambiguous(path) && files.iter().any(|file| spelling.is_same(file, path.as_str()))
        })
        .await
    }

    #[boxed]
    async fn release_matching(&self, matches: &(dyn Fn(&LockPath) -> bool + Sync)) -> Result<Vec<String>> {
        let connection = self.invocation.connection().await?;
        let scripts = ScriptLocks::new(self.invocation.settings());
        let actor = self.owner.actor();
        // An agent can have two locks on one file.
        let mut released = BTreeSet::new();

        for lock in self.list().await? {
            let mut paths: Vec<LockPath> = lock.paths.iter().filter(|path| matches(path)).cloned().collect();
            let is_explicit = !is_automatic(&lock);
            if is_explicit {
                let in_use = scripts.spare(&actor, &paths, self.own_until);
                paths.retain(|path| !in_use.contains(path));
            }
            if paths.is_empty() || self.invocation.runs_under(lock.number) {
                continue;
            }

            let request = ReleaseLock {
                number: lock.number,
                paths,
            };
            match connection.run(&actor, request).await {
                Ok(outcome) => {
                    if is_explicit {
                        scripts.forget(&actor, &outcome.paths);
                    }
                    released.extend(outcome.paths.iter().map(ToString::to_string));
                }
                // The lock has expired in the meantime.
                Err(Error::Stale { noun: Noun::Lock, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(released.into_iter().collect())
    }

    #[boxed]
    pub(super) async fn list(&self) -> Result<Vec<Lock>> {
        let settings = self.invocation.settings();
        let checkout_id = agentcoord::internal::checkout(&settings.root, &settings.state_dir)?;
        let store = self.invocation.store().await?;

        let mut locks = store.locks().of_session(&self.owner.owner.session).await?;
        locks.retain(|lock| applies_in_checkout(lock, &checkout_id) && !self.is_in_other_lane(lock));
        Ok(locks)
    }

    /// Returns whether one of the session's locks belongs to a sibling, such as another command of a `tasks work`.
    fn is_in_other_lane(&self, lock: &Lock) -> bool {
        let Owner { session, lane } = &self.owner.owner;
        let Some((_, its_lane)) = lock.owner.split_once(&format!("{session}/")) else {
            return false;
        };

        // Lanes nest like paths, so one that's a prefix of another is its ancestor.
        let is_related = its_lane.starts_with(lane.as_str()) || lane.as_str().starts_with(its_lane);
        !is_related
    }
}

/// Returns whether a hook took a lock, rather than the agent. Only those locks name a checkout.
pub(super) fn is_automatic(lock: &Lock) -> bool {
    lock.checkout.is_some()
}

/// Returns whether a lock protects the files of a checkout. One that names no checkout applies in all of them.
pub(super) fn applies_in_checkout(lock: &Lock, checkout_id: &Id) -> bool {
    lock.checkout.as_ref().is_none_or(|id| id == checkout_id)
}

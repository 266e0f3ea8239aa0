//! Keeps apart the scripts that act for one agent.
//!
//! A script's locks belong to its agent, so that they outlive it, and so the backend would grant them again to the
//! agent's other scripts. Only this machine can tell whether a script is still running, so a state file says which one
//! took each lock. When a script ends, its locks pass to the script that ran it.
//!
//! A script adds its entry before it sends its request, or two could be granted the same lock at once. The backend
//! still decides what's held: an entry for a lock that has gone is corrected by the next script that runs into it.

use std::cell::LazyCell;

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::boxed;
use agentcoord::core::lock::{AcquireLock, Conflict, Lock, LockMode, LockPath};
use agentcoord::core::op::Actor;
use agentcoord::core::owner::Owner;
use agentcoord::core::time::WallMs;
use agentcoord::internal::process::{self, Liveness};
use agentcoord::settings::Settings;
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use crate::ancestry::{enclosing_scripts, is_self_or_ancestor};
use crate::lock_owner::LockOwner;

/// A program that never exits may leave its locks to expire, so the oldest entries have to go at some point.
const MAX_ENTRIES: usize = 1_000;

/// The paths that a script has locked with one command, or is still asking for.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    /// The `agentcoord` process that made the request.
    command: ProcessIdentity,
    /// The scripts around it, innermost first.
    scripts: Vec<ProcessIdentity>,
    owner: Owner,
    paths: Vec<LockPath>,
    mode: LockMode,
    since: WallMs,
}

impl Entry {
    fn find_holder(&self) -> Option<&ProcessIdentity> {
        self.scripts.iter().find(|script| is_running(script))
    }

    /// Whether it belongs to a running script that this command doesn't descend from.
    fn is_foreign(&self) -> bool {
        self.find_holder().is_some_and(|holder| !is_self_or_ancestor(holder))
    }

    fn find_lock<'a>(&self, path: &LockPath, locks: &'a [Lock]) -> Option<&'a Lock> {
        let owner = self.owner.to_string();
        let mut explicit = locks.iter().filter(|lock| lock.checkout.is_none());
        explicit.find(|lock| lock.record.owner.ends_with(&owner) && lock.paths.contains(path))
    }
}

fn is_running(process: &ProcessIdentity) -> bool {
    process::is_alive(process) == Liveness::Alive
}

fn overlaps_any(path: &LockPath, paths: &[LockPath]) -> bool {
    paths.iter().any(|other| other.overlaps(path))
}

/// Which of a request's paths to reserve for the calling script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reservation {
    /// All of them, or none.
    All,
    /// Whichever are free.
    Any,
    /// None. This is for a request that takes no lock, or takes it in a session of its own.
    Nothing,
}

/// What the agent's other scripts leave of a request.
#[derive(Debug)]
pub struct Clearance {
    /// The paths that may be requested. There are none if the request has to wait.
    pub paths: Vec<LockPath>,
    /// What blocks the others.
    pub conflicts: Vec<Conflict>,
}

/// The locks that this machine's scripts have taken in a workspace.
#[derive(Debug)]
pub struct ScriptLocks(CacheFile<Vec<Entry>>);

impl ScriptLocks {
    /// Names the workspace's file, without opening it.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        Self(CacheFile::new(settings.state_dir.join("script-locks")))
    }

    /// Compares a request with the locks of the owner's other scripts. After a reservation, call [`Self::settle`].
    #[boxed]
    pub async fn check(
        &self,
        store: &Store,
        owner: &LockOwner,
        request: &AcquireLock,
        reservation: Reservation,
    ) -> Result<Clearance> {
        let mut own = Entry {
            command: process::own_identity(),
            scripts: match reservation {
                Reservation::All | Reservation::Any => enclosing_scripts(),
                Reservation::Nothing => Vec::new(),
            },
            owner: owner.owner.clone(),
            paths: request.paths.clone(),
            mode: request.mode,
            since: now_millis(),
        };
        let mut conflicts = Vec::new();
        let mut examined = Vec::new();

        while !own.paths.is_empty() {
            let rivals = self.add_unless_contested(&own, &examined);
            if rivals.is_empty() {
                break;
            }

            for rival in rivals {
                conflicts.extend(self.examine(store, owner, &rival, &own, reservation).await?);
                examined.push(rival.command);
            }
            let blocked: Vec<LockPath> = conflicts.iter().map(|conflict| conflict.path.clone()).collect();
            if reservation == Reservation::Any {
                own.paths.retain(|path| !overlaps_any(path, &blocked));
            } else if !blocked.is_empty() {
                own.paths.clear();
            }
        }

        let paths = own.paths;
        Ok(Clearance { paths, conflicts })
    }

    /// Returns the other scripts' entries that overlap `own` and haven't been examined. If there are none, adds `own`.
    fn add_unless_contested(&self, own: &Entry, examined: &[ProcessIdentity]) -> Vec<Entry> {
        if own.scripts.is_empty() && !self.0.path().exists() {
            return Vec::new();
        }

        self.0.update(|entries| {
            entries.retain(|entry| !entry.paths.is_empty() && entry.find_holder().is_some());
            let is_rival = |entry: &&Entry| {
                let overlaps = entry.paths.iter().any(|path| overlaps_any(path, &own.paths));
                overlaps && !examined.contains(&entry.command) && entry.is_foreign()
            };
            let rivals: Vec<Entry> = entries.iter().filter(is_rival).cloned().collect();

            if rivals.is_empty() && !own.scripts.is_empty() {
                entries.push(own.clone());
                entries.drain(..entries.len().saturating_sub(MAX_ENTRIES));
            }
            rivals
        })
    }

    /// Returns how a rival blocks `own`, and takes the paths that it no longer holds out of its entry.
    async fn examine(
        &self,
        store: &Store,
        owner: &LockOwner,
        rival: &Entry,
        own: &Entry,
        reservation: Reservation,
    ) -> Result<Vec<Conflict>> {
        // This comes before the read, because a request that's still running could be granted after it.
        let is_asking = is_running(&rival.command);
        let (owner_path, locks) = owner.usable_locks(store).await?;
        // The backend itself keeps apart any owners but this one and its ancestors.
        if !owner_path.contains(&rival.owner.to_string()) {
            return Ok(Vec::new());
        }

        if !is_asking {
            self.update(|entry| {
                if entry.command == rival.command {
                    entry.paths.retain(|path| rival.find_lock(path, &locks).is_some());
                }
            });
        }
        if own.mode == LockMode::Shared && rival.mode == LockMode::Shared {
            return Ok(Vec::new());
        }

        let session = store.session(&rival.owner.session).await?;
        let (agent, name) = session.map(|session| (session.agent, session.name)).unwrap_or_default();
        let mut conflicts = Vec::new();
        for path in rival.paths.iter().filter(|path| overlaps_any(path, &own.paths)) {
            let lock = rival.find_lock(path, &locks);
            if lock.is_some() || (is_asking && reservation != Reservation::Nothing) {
                conflicts.push(Conflict {
                    path: path.clone(),
                    agent: agent.clone(),
                    name: name.clone(),
                    waiting: lock.is_none(),
                    intent: lock.and_then(|lock| lock.intent.clone()),
                    since: rival.since,
                    deadline_at: lock.and_then(|lock| lock.deadline_at),
                });
            }
        }
        Ok(conflicts)
    }

    /// Reduces this command's reservation to the paths that it was granted.
    pub fn settle(&self, granted: &[LockPath]) {
        let command = process::own_identity();
        let mut own: Option<Entry> = None;

        self.update(|entry| match &own {
            None if entry.command == command => {
                entry.paths = granted.to_vec();
                own = Some(entry.clone());
            }
            // A script may acquire the same lock over and over to renew it, and one entry is enough.
            Some(own)
                if (&entry.owner, entry.mode, &entry.paths) == (&own.owner, own.mode, &own.paths)
                    && entry.find_holder().is_some_and(|holder| own.scripts.contains(holder)) =>
            {
                entry.paths.clear();
            }
            _ => {}
        });
    }

    /// Returns which of a session's `paths` the calling script mustn't release, because another one is using them. It
    /// gives up its own share of those, so that the last reader releases them. A person's shell may release anything.
    /// Locks that were taken before `own_until` count as the caller's.
    #[must_use]
    pub fn spare(&self, session: &Actor, paths: &[LockPath], own_until: WallMs) -> Vec<LockPath> {
        if !self.0.path().exists() {
            return Vec::new();
        }
        let is_script = LazyCell::new(|| !enclosing_scripts().is_empty());

        self.0.update(|entries| {
            let in_session = entries.iter_mut().filter(|entry| is_of(entry, session));
            let (foreign, own): (Vec<_>, Vec<_>) =
                in_session.partition(|entry| entry.since > own_until && entry.is_foreign());

            let is_in_use = |path: &&LockPath| foreign.iter().any(|entry| entry.paths.contains(path)) && *is_script;
            let spared: Vec<LockPath> = paths.iter().filter(is_in_use).cloned().collect();
            for entry in own {
                entry.paths.retain(|path| !spared.contains(path));
            }
            spared
        })
    }

    /// Records that the calling script has released some of a session's paths.
    pub fn forget(&self, session: &Actor, released: &[LockPath]) {
        self.update(|entry| {
            // Another script may have locked them since.
            if is_of(entry, session) && !entry.is_foreign() {
                entry.paths.retain(|path| !released.contains(path));
            }
        });
    }

    /// Changes each entry, starting with the newest.
    fn update(&self, change: impl FnMut(&mut Entry)) {
        if self.0.path().exists() {
            self.0.update(|entries| entries.iter_mut().rev().for_each(change));
        }
    }
}

fn is_of(entry: &Entry, session: &Actor) -> bool {
    matches!(session, Actor::Session(id) if *id == entry.owner.session)
}

//! The locks that a session holds, with the code locations that acquired them.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::panic::Location;
use std::sync::Arc;

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};
use agentcoord_core::owner::Lane;
use parking_lot::Mutex;

/// The line of a program that asked for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CallSite {
    Rust(&'static Location<'static>),
    /// In a program that uses bindings for another language.
    Foreign(String),
}

impl fmt::Display for CallSite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rust(location) => location.fmt(f),
            Self::Foreign(location) => location.fmt(f),
        }
    }
}

#[derive(Debug)]
struct HeldLock {
    paths: Vec<LockPath>,
    mode: LockMode,
    lane: Lane,
    call_site: CallSite,
    /// The claim of the handler that took it. This isn't set for a permit.
    handler: Option<Token>,
}

#[derive(Debug, Default)]
struct State {
    last_id: u64,
    locks: BTreeMap<u64, HeldLock>,
    warned: HashSet<CallSite>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct HeldLocks {
    // Never held across an await.
    state: Arc<Mutex<State>>,
}

/// The entry for a held lock. Dropping it removes the entry.
#[derive(Debug)]
pub(crate) struct HeldLockEntry {
    held_locks: HeldLocks,
    id: u64,
}

impl HeldLocks {
    /// Records a lock and where it was acquired.
    pub(crate) fn add(
        &self,
        paths: Vec<LockPath>,
        mode: LockMode,
        lane: Lane,
        call_site: CallSite,
        handler: Option<Token>,
    ) -> HeldLockEntry {
        let mut state = self.state.lock();
        state.last_id += 1;

        let id = state.last_id;
        state.locks.insert(
            id,
            HeldLock {
                paths,
                mode,
                lane,
                call_site,
                handler,
            },
        );
        HeldLockEntry {
            held_locks: self.clone(),
            id,
        }
    }

    /// Returns a locked path that conflicts with a request, and where it was acquired.
    pub(crate) fn find_conflict(&self, paths: &[LockPath], mode: LockMode) -> Option<(LockPath, CallSite)> {
        let is_requested = |held: &&LockPath| paths.iter().any(|path| path.overlaps(held));

        self.state.lock().locks.values().find_map(|lock| {
            if mode == LockMode::Shared && lock.mode == LockMode::Shared {
                return None;
            }
            let path = lock.paths.iter().find(is_requested)?;
            Some((path.clone(), lock.call_site.clone()))
        })
    }

    /// Returns a path that's locked in a lane, or in one that's nested in it.
    pub(crate) fn find_in_lane(&self, lane: &Lane) -> Option<LockPath> {
        let state = self.state.lock();
        let lock = state
            .locks
            .values()
            .find(|lock| lock.lane.as_str().starts_with(lane.as_str()))?;
        lock.paths.first().cloned()
    }

    /// Returns a path that the handler of a claim has locked.
    pub(crate) fn find_taken_by(&self, claim: Token) -> Option<LockPath> {
        let state = self.state.lock();
        let lock = state.locks.values().find(|lock| lock.handler == Some(claim))?;
        lock.paths.first().cloned()
    }

    /// Records a warning about a line, and returns whether it's the first.
    pub(crate) fn record_warning(&self, call_site: &CallSite) -> bool {
        self.state.lock().warned.insert(call_site.clone())
    }
}

impl Drop for HeldLockEntry {
    fn drop(&mut self) {
        self.held_locks.state.lock().locks.remove(&self.id);
    }
}

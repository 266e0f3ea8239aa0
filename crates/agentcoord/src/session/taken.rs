//! The locks that a session holds, with the code locations that acquired them.

use std::collections::BTreeMap;
use std::panic::Location;
use std::sync::Arc;

use agentcoord_core::lock::{LockMode, LockPath};
use parking_lot::Mutex;

type Place = &'static Location<'static>;

#[derive(Debug, Default)]
struct Locks {
    next: u64,
    held: BTreeMap<u64, (Vec<LockPath>, LockMode, Place)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Taken {
    // Never held across an await.
    locks: Arc<Mutex<Locks>>,
}

/// The entry for a held lock. Dropping it removes the entry.
#[derive(Debug)]
pub(crate) struct TakenHere {
    taken: Taken,
    number: u64,
}

impl Taken {
    /// Records a lock and where it was acquired.
    pub(crate) fn add(&self, paths: Vec<LockPath>, mode: LockMode, at: Place) -> TakenHere {
        let mut locks = self.locks.lock();
        locks.next += 1;
        let number = locks.next;
        locks.held.insert(number, (paths, mode, at));
        TakenHere {
            taken: self.clone(),
            number,
        }
    }

    /// Returns a locked path that conflicts with a request, and where it was acquired.
    pub(crate) fn blocking(&self, paths: &[LockPath], mode: LockMode) -> Option<(LockPath, Place)> {
        self.locks.lock().held.values().find_map(|(held, held_mode, at)| {
            if mode == LockMode::Shared && *held_mode == LockMode::Shared {
                return None;
            }
            let path = held.iter().find(|held| paths.iter().any(|path| path.overlaps(held)))?;
            Some((path.clone(), *at))
        })
    }
}

impl Drop for TakenHere {
    fn drop(&mut self) {
        self.taken.locks.lock().held.remove(&self.number);
    }
}

//! Keeps track of the locks, permits and claims that the program believes it has, even after their session has ended.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;

use crate::runtime::lock;

/// The part of the program that a hold belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    Handler,
    /// Any code outside a worker's handlers.
    Program,
}

#[derive(Default)]
struct State {
    last_number: u64,
    by_session: BTreeMap<Id, BTreeMap<u64, (Holder, String)>>,
}

/// The holds of one client, in all its sessions.
#[derive(Clone, Default)]
pub(crate) struct Holds(Arc<Mutex<State>>);

impl Holds {
    pub(crate) fn add(&self, client: &CoordinationClient, holder: Holder, description: String) -> Hold {
        let mut state = lock(&self.0);
        state.last_number += 1;

        let number = state.last_number;
        let session = client.session_id().clone();
        state
            .by_session
            .entry(session.clone())
            .or_default()
            .insert(number, (holder, description));
        Hold {
            holds: self.clone(),
            session,
            number,
        }
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Describes a hold that was lost with a session before `current`.
    pub(crate) fn find_lost(&self, current: &CoordinationClient) -> Option<String> {
        self.find_lost_where(current, |_, _| true)
    }

    /// Returns a version of [`Holds::find_lost`] for a worker that's starting now. It only looks at what the program
    /// already holds, as in `with lock: coord.work(...)`.
    pub(crate) fn around_worker(&self) -> impl Fn(&CoordinationClient) -> Option<String> + use<> {
        let holds = self.clone();
        let last_number = lock(&self.0).last_number;
        move |current| {
            holds.find_lost_where(current, |number, holder| {
                number <= last_number && holder == Holder::Program
            })
        }
    }

    fn find_lost_where(&self, current: &CoordinationClient, counts: impl Fn(u64, Holder) -> bool) -> Option<String> {
        let state = lock(&self.0);
        let earlier = state
            .by_session
            .iter()
            .filter(|(session, _)| *session != current.session_id());

        for (number, (holder, description)) in earlier.flat_map(|(_, holds)| holds) {
            if counts(*number, *holder) {
                return Some(description.clone());
            }
        }
        None
    }
}

/// Says that the program is inside a lock, permit or claim, until it's dropped.
pub(crate) struct Hold {
    holds: Holds,
    session: Id,
    number: u64,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut state = lock(&self.holds.0);
        if let Some(holds) = state.by_session.get_mut(&self.session) {
            holds.remove(&self.number);
            if holds.is_empty() {
                state.by_session.remove(&self.session);
            }
        }
    }
}

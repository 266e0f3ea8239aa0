//! A model of the lock rules: a few owners in a tree, a few overlapping paths, and every ordering of requests, polls,
//! releases, session ends and timeouts.
//!
//! Each step in the model calls the real rules ([`agentcoord_core::machine`]). `expected.rs` defines the expected
//! results independently and as plainly as possible, with no indexes, bounds or search order.

mod expected;
mod guard;
pub mod replay;
mod world;

use agentcoord_core::lock::{Acquire, LockMode};
use stateright::{Checker, HasDiscoveries, Model, Path, Property};

pub use guard::Guard;
pub use world::{Exchange, World};

/// Two owners never hold conflicting locks, unless one is the other's ancestor.
pub const MUTUAL_EXCLUSION: &str = "locks have one holder";
/// A request is granted if nothing blocks it, and otherwise only if it passes waiters that are waiting for it.
pub const FAIR_GRANTS: &str = "requests are granted in turn";
/// A request is refused as a deadlock only if it closes a cycle of holders, which sorted requests never do.
pub const NO_FALSE_DEADLOCKS: &str = "told deadlocks are deadlocks";
/// When no owner can proceed, a waiter's next poll reports the deadlock.
pub const DEADLOCKS_ARE_REPORTED: &str = "deadlocks are told";

/// The parameters for a model run.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The owners. Each is a session, either nested under the owner with this index or at the root.
    pub owners: &'static [Option<usize>],
    /// The requests that an owner may make.
    pub requests: &'static [LockRequest],
    /// How many locks an owner may hold or wait for.
    pub max_locks: usize,
    /// How many waiting requests an owner may have.
    pub max_waiting: usize,
    /// How many owners may end.
    pub max_ended: usize,
    /// Whether each request gets a guard of its own, as in the libraries. Owners then never ask for what they hold.
    pub uses_guards: bool,
    /// A part of the rules to disable, to check that the properties detect its absence.
    pub disabled: Option<Guard>,
}

/// A request that an owner may make.
#[derive(Clone, Copy, Debug)]
pub struct LockRequest {
    /// The paths.
    pub paths: &'static [&'static str],
    /// Exclusive or shared.
    pub mode: LockMode,
    /// Whether it acquires the paths, or only waits until they are free.
    pub acquires: bool,
    /// The number of the checkout that an automatic lock protects.
    pub checkout: Option<usize>,
}

/// Returns a request for an exclusive lock on some paths.
#[must_use]
pub const fn exclusive(paths: &'static [&'static str]) -> LockRequest {
    LockRequest {
        paths,
        mode: LockMode::Exclusive,
        acquires: true,
        checkout: None,
    }
}

/// Three unrelated owners and three paths that overlap.
pub const THREE_OWNERS: Scenario = Scenario {
    owners: &[None, None, None],
    requests: &[exclusive(&["o/a"]), exclusive(&["o/b"]), exclusive(&["o/"])],
    max_locks: 2,
    max_waiting: 1,
    max_ended: 0,
    uses_guards: false,
    disabled: None,
};

/// Three threads of library programs, which ask for one file or two at a time.
pub const THREE_LANES: Scenario = Scenario {
    requests: &[
        exclusive(&["a"]),
        exclusive(&["b"]),
        exclusive(&["c"]),
        exclusive(&["a", "b"]),
        exclusive(&["a", "c"]),
    ],
    uses_guards: true,
    ..THREE_OWNERS
};

/// A step of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// An owner makes a request. Both are identified by index.
    Request(usize, usize),
    /// A waiting request's client polls again. Requests are numbered in queue order.
    Poll(usize),
    /// An owner releases a lock. Locks are numbered in the order in which they were granted.
    Release(usize),
    /// An owner's session ends.
    End(usize),
    /// Time passes, so that unconfirmed offers lapse.
    AdvanceClock,
}

impl Scenario {
    /// Returns the state in which all owners are registered and hold nothing.
    #[must_use]
    pub fn initial_world(&self) -> World {
        World::new(self)
    }

    /// Returns every step that can come next.
    #[must_use]
    pub fn possible_actions(&self, world: &World) -> Vec<Action> {
        let mut steps = Vec::new();
        for owner in (0..self.owners.len()).filter(|owner| world.is_live(*owner)) {
            let (held, waiting) = world.count_locks_and_waits(owner);
            if waiting < self.max_waiting && held + waiting < self.max_locks {
                let is_allowed =
                    |request: &usize| !self.uses_guards || !world.holds_any(owner, self.requests[*request].paths);
                let requests = (0..self.requests.len()).filter(is_allowed);
                steps.extend(requests.map(|request| Action::Request(owner, request)));
            }
            if world.count_ended() < self.max_ended {
                steps.push(Action::End(owner));
            }
        }

        steps.extend((0..world.waiters().len()).map(Action::Poll));
        let held_locks = (0..world.locks().len()).filter(|index| world.locks()[*index].offer.is_none());
        steps.extend(held_locks.map(Action::Release));

        if world.locks().iter().any(|lock| lock.offer.is_some()) {
            steps.push(Action::AdvanceClock);
        }
        steps
    }

    /// Returns the shortest sequence of steps that violates a property.
    #[must_use]
    pub fn counterexample(&self, broken: &'static str) -> Option<Vec<Action>> {
        let finish = HasDiscoveries::AnyOf([broken].into());
        let checker = self.clone().checker().finish_when(finish).spawn_bfs().join();
        checker.discovery(broken).map(Path::into_actions)
    }

    /// Returns whether no owner can proceed: every owner with a lock is waiting, directly or through a descendant, and
    /// no waiter's poll changes anything.
    fn is_stuck(&self, world: &World) -> bool {
        let locks = world.locks();
        let waiters = world.waiters();
        let is_blocked = |owner: &str| {
            waiters
                .iter()
                .any(|waiter| waiter.owner.starts_with(expected::lane_of(owner)))
        };
        if waiters.is_empty() || !locks.iter().all(|lock| lock.offer.is_none() && is_blocked(&lock.owner)) {
            return false;
        }

        (0..waiters.len()).all(|index| {
            let mut later = world.clone();
            let response = later.apply(self, Action::Poll(index)).response;
            matches!(response, Some(Acquire::Queued { .. })) && later == *world
        })
    }
}

impl Model for Scenario {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![self.initial_world()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.violation().is_none() {
            actions.extend(self.possible_actions(world));
        }
    }

    fn next_state(&self, last: &World, action: Action) -> Option<World> {
        let mut world = last.clone();
        world.apply(self, action);
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(MUTUAL_EXCLUSION, |_, world: &World| {
                expected::is_conflict_free(world.locks())
            }),
            Property::always(FAIR_GRANTS, |_, world: &World| world.violation() != Some(FAIR_GRANTS)),
            Property::always(NO_FALSE_DEADLOCKS, |_, world: &World| {
                world.violation() != Some(NO_FALSE_DEADLOCKS)
            }),
            Property::always(DEADLOCKS_ARE_REPORTED, |scenario: &Self, world: &World| {
                !scenario.is_stuck(world)
            }),
        ]
    }
}

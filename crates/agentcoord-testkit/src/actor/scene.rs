//! The scene for a test case: its backend, its clock, and the actors connected to it.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::{Register, Tick};
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, Token};
use agentcoord_core::limits;
use agentcoord_core::op::Actor;
use agentcoord_core::record::Event;
use agentcoord_core::store::Store;
use agentcoord_core::task::{Task, TaskDetail, TaskQueue};

use super::client::TestClient;
use super::requests::{id_prefix, lock_path, registration, strings};
use crate::clock::ManualClock;
use crate::harness::Harness;

/// The environment of a test case: an empty state, its clock, and the actors.
pub struct Scene {
    harness: Box<dyn Harness>,
    store: Store,
}

impl Scene {
    /// Creates a scene from a harness.
    #[must_use]
    pub fn new(harness: impl Harness) -> Self {
        let store = Store::new(harness.engine());
        Self {
            harness: Box::new(harness),
            store,
        }
    }

    /// Returns a `Store` with no actor, for reads.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the clock.
    #[must_use]
    pub fn clock(&self) -> Arc<ManualClock> {
        self.harness.clock()
    }

    /// Advances the clock.
    pub async fn advance(&self, ms: u64) {
        self.harness.advance(Duration::from_millis(ms)).await;
    }

    /// Advances the clock by a session's TTL, as if other processes were using the backend in the meantime.
    pub async fn expire_sessions(&self) {
        for _ in 0..2 {
            // Advance in two stages, because a session only expires once a transaction has found it silent and another
            // half of its TTL has passed.
            self.advance(limits::SESSION_TTL / 2).await;
            self.settle().await;
        }
    }

    /// Shifts the wall clock without advancing the time.
    pub async fn set_wall_by(&self, ms: i64) {
        self.harness.set_wall_by(ms).await;
    }

    /// Connects a person.
    pub async fn human(&self, name: &str) -> TestClient {
        TestClient::new(self.harness.peer().await, Actor::Human(name.to_owned()), name)
    }

    /// Connects AgentCoord itself.
    pub async fn system(&self) -> TestClient {
        TestClient::new(self.harness.peer().await, Actor::System, "system")
    }

    /// Registers an agent with its own connection.
    pub async fn agent(&self, name: &str) -> TestClient {
        self.agent_as(registration(name)).await
    }

    /// Registers an agent with capabilities.
    pub async fn capable_agent(&self, name: &str, capabilities: &[&str]) -> TestClient {
        let body = Register {
            capabilities: strings(capabilities),
            ..registration(name)
        };
        self.agent_as(body).await
    }

    /// Registers a child session for the same agent, as each `locks run` does.
    pub async fn child_session(&self, parent: &TestClient) -> TestClient {
        let body = Register {
            parent: Some(parent.owner()),
            ..registration(parent.name())
        };
        self.agent_as(body).await
    }

    /// Registers an agent with the given registration.
    pub async fn agent_as(&self, body: Register) -> TestClient {
        let mut client = TestClient::new(self.harness.peer().await, Actor::System, &body.name);
        let registered = client.run(body).await.expect("a fresh registration is accepted");
        client.become_session(&registered);
        client
    }

    /// Returns the last commit sequence number.
    pub async fn csn(&self) -> Csn {
        self.engine().state().await.expect("the state can be read").0.csn
    }

    /// Returns the events after a commit.
    pub async fn events(&self, after: Csn) -> Vec<Event> {
        self.engine().events(after, 10_000).await.expect("events can be read")
    }

    /// Returns the wake-ups after a commit, in order.
    pub async fn wakeups(&self, after: Csn) -> Vec<String> {
        self.events(after)
            .await
            .into_iter()
            .flat_map(|event| event.wakes)
            .collect()
    }

    /// Processes everything that's due.
    pub async fn settle(&self) {
        let system = self.system().await;
        for _ in 0..1_000 {
            let tick = Tick {
                most: limits::WORK_PER_STEP as u64,
            };
            let ticked = system.run(tick).await.expect("a tick is accepted");
            if ticked.next_in != Some(0) {
                return;
            }
        }
        panic!("the due items never ran out");
    }

    fn engine(&self) -> &Arc<dyn Engine> {
        self.store.engine()
    }

    /// Returns a task by its key.
    pub async fn task(&self, key: &str) -> Task {
        TaskQueue::find(&self.store, &id_prefix(key))
            .await
            .expect("the task exists")
    }

    /// Returns a task with its details.
    pub async fn detail(&self, key: &str) -> TaskDetail {
        TaskQueue::show(&self.store, &id_prefix(key))
            .await
            .expect("the task exists")
    }

    /// Returns the names of a path's holders.
    pub async fn holders(&self, path: &str) -> Vec<String> {
        let locks = self.store.locks();
        let state = locks.at(&lock_path(path)).await.expect("the path can be inspected");
        state
            .holders
            .into_iter()
            .filter(|holder| holder.offer.is_none())
            .map(|holder| holder.record.name)
            .collect()
    }

    /// Returns the names of a path's waiters, oldest first.
    pub async fn waiters(&self, path: &str) -> Vec<String> {
        let locks = self.store.locks();
        let state = locks.at(&lock_path(path)).await.expect("the path can be inspected");
        state.waiters.into_iter().map(|waiter| waiter.record.name).collect()
    }

    /// Returns whether a token currently protects a path.
    pub async fn is_current(&self, path: &str, token: Token) -> bool {
        self.store
            .locks()
            .verify(&lock_path(path), token)
            .await
            .expect("a token can be verified")
            .current
    }
}

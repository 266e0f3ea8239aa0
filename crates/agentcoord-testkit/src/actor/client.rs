//! A client in a test case, with a shorthand method for each request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use agentcoord_core::Result;
use agentcoord_core::agent::{Deregister, Heartbeat, Registered};
use agentcoord_core::approval::{ApprovalRef, Consumed, RequestApproval, Verdict};
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Id, RequestNo, Ticket, Token};
use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, Grant, ReleaseLock, Released, WaitLock, WithdrawLock};
use agentcoord_core::op::{Actor, Op, Verb};
use agentcoord_core::owner::{Lane, Owner};
use agentcoord_core::store::Store;
use agentcoord_core::task::{
    CancelTask, Claim, ClaimRef, ClaimTask, CompleteTask, ConfirmTask, CreateTasks, FailTask, NewTask, RedriveTask,
    ReleaseTask, TaskChanged, TaskQueue, WithdrawTask,
};

use super::outcomes::{expect_claimed, expect_granted};
use super::requests::{consume_request, id_prefix, lock_request, strings, vote};

/// One client: an agent's process, a person's command line, or AgentCoord itself.
#[derive(Debug)]
pub struct TestClient {
    store: Store,
    client: Id,
    next: AtomicU64,
    actor: Actor,
    name: String,
    agent: String,
}

impl TestClient {
    pub(super) fn new(engine: Arc<dyn Engine>, actor: Actor, name: &str) -> Self {
        let store = Store::new(engine);
        Self {
            store,
            client: Id::random(),
            next: AtomicU64::new(1),
            actor,
            name: name.to_owned(),
            agent: String::new(),
        }
    }

    /// Makes this client act as a registered session from now on.
    pub fn become_session(&mut self, registered: &Registered) {
        self.actor = Actor::Session(registered.session.clone());
        self.name.clone_from(&registered.name);
        self.agent.clone_from(&registered.agent);
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the agent's key.
    #[must_use]
    pub fn agent(&self) -> &str {
        &self.agent
    }

    /// Returns the client ID.
    #[must_use]
    pub fn client(&self) -> &Id {
        &self.client
    }

    /// Returns the session.
    #[must_use]
    pub fn session(&self) -> &Id {
        match &self.actor {
            Actor::Session(id) => id,
            other => panic!("{other:?} has no session"),
        }
    }

    /// Returns the session as the owner for child sessions.
    #[must_use]
    pub fn owner(&self) -> Owner {
        Owner {
            session: self.session().clone(),
            lane: Lane::default(),
        }
    }

    /// Returns the `Store` for this client's connection.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Creates an operation with the next request number, without sending it.
    pub fn op<V>(&self, body: V) -> Op<V> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.op_numbered(number, body)
    }

    /// Creates an operation with a given request number.
    pub fn op_numbered<V>(&self, number: u64, body: V) -> Op<V> {
        Op {
            epoch: self.store.engine().epoch(),
            client: self.client.clone(),
            request: RequestNo(number),
            actor: self.actor.clone(),
            fence: None,
            body,
        }
    }

    /// Sends or resends an operation.
    pub async fn send<V: Verb>(&self, op: &Op<V>) -> Result<V::Reply> {
        self.store.run(op).await
    }

    /// Sends a new operation.
    pub async fn run<V: Verb>(&self, body: V) -> Result<V::Reply> {
        self.send(&self.op(body)).await
    }

    /// Sends a heartbeat without progress.
    pub async fn heartbeat(&self) {
        self.run(Heartbeat::default())
            .await
            .expect("a live session can send a heartbeat");
    }

    /// Ends the session and returns how many items were cleaned up.
    pub async fn deregister(&self) -> u64 {
        self.run(Deregister { reason: None })
            .await
            .expect("a live session can be ended")
            .settled
    }

    /// Requests locks without waiting.
    pub async fn try_lock(&self, paths: &[&str]) -> Acquire {
        let body = AcquireLock {
            wait: Some(0),
            ..lock_request(paths)
        };
        self.run(body).await.expect("the request is well-formed")
    }

    /// Requests locks, queueing if any path is taken.
    pub async fn lock(&self, paths: &[&str]) -> Acquire {
        self.run(lock_request(paths)).await.expect("the request is well-formed")
    }

    /// Acquires paths that must be free.
    pub async fn hold(&self, paths: &[&str]) -> Grant {
        expect_granted(self.try_lock(paths).await)
    }

    /// Acquires paths that must be free, for a lease of `ttl` milliseconds.
    pub async fn hold_for(&self, paths: &[&str], ttl: u64) -> Grant {
        let body = AcquireLock {
            ttl: Some(ttl),
            ..lock_request(paths)
        };
        expect_granted(self.run(body).await.expect("the request is well-formed"))
    }

    /// Waits until paths are free, without taking them.
    pub async fn wait_until_free(&self, paths: &[&str]) -> Acquire {
        self.run(WaitLock::from(lock_request(paths)))
            .await
            .expect("the request is well-formed")
    }

    /// Confirms an offered lock.
    pub async fn confirm_lock(&self, ticket: &Ticket) -> Acquire {
        self.run(ConfirmLock { ticket: ticket.clone() })
            .await
            .expect("a live session may confirm")
    }

    /// Releases a lock.
    pub async fn release(&self, number: Token) -> Result<Released> {
        let body = ReleaseLock {
            number,
            paths: Vec::new(),
        };
        self.run(body).await
    }

    /// Withdraws a lock request.
    pub async fn withdraw_lock(&self, request: RequestNo) -> Released {
        self.run(WithdrawLock { request, confirm: None })
            .await
            .expect("a withdrawal is accepted")
    }

    /// Creates a task and returns its key.
    pub async fn create(&self, task: impl Into<NewTask>) -> String {
        let mut created = self
            .run(CreateTasks::new(vec![task.into()]))
            .await
            .expect("the task is well-formed");
        created.items.remove(0).key
    }

    /// Creates any number of copies of a task, and returns their keys.
    pub async fn create_copies(&self, task: impl Into<NewTask>, count: usize) -> Vec<String> {
        let task = task.into();
        let mut keys = Vec::new();
        for batch in CreateTasks::split((0..count).map(|_| task.with_new_id()).collect()) {
            let created = self.run(batch).await.expect("the task is well-formed");
            keys.extend(created.items.into_iter().map(|task| task.key));
        }
        keys
    }

    /// Claims and completes tasks until none is ready, and returns their keys in that order.
    pub async fn drain(&self) -> Vec<String> {
        let mut keys = Vec::new();
        while let Claim::Claimed(claim) = self.try_claim(&[]).await {
            self.complete(&claim).await.expect("claimed");
            keys.push(claim.key);
        }
        keys
    }

    /// Creates a task with only a title and returns its key.
    pub async fn create_titled(&self, title: &str) -> String {
        self.create(NewTask::titled(title)).await
    }

    /// Sends a new operation fenced by a lock's token.
    pub async fn run_fenced<V: Verb>(&self, fence: Token, body: V) -> Result<V::Reply> {
        self.send(&Op {
            fence: Some(fence),
            ..self.op(body)
        })
        .await
    }

    /// Claims a task with any of the tags, without waiting.
    pub async fn try_claim(&self, tags: &[&str]) -> Claim {
        let body = ClaimTask {
            wait: Some(0),
            ..ClaimTask::new(strings(tags))
        };
        self.run(body).await.expect("a live session may claim")
    }

    /// Claims a task, waiting if none is available.
    pub async fn wait_claim(&self, tags: &[&str]) -> Claim {
        self.run(ClaimTask::new(strings(tags)))
            .await
            .expect("a live session may claim")
    }

    /// Claims a specific task.
    pub async fn claim_id(&self, input: &str) -> Result<Claim> {
        let body = ClaimTask {
            id: Some(input.to_owned()),
            ..ClaimTask::new(Vec::new())
        };
        self.run(body).await
    }

    /// Claims the next task, which must exist.
    pub async fn claim(&self) -> ClaimRef {
        expect_claimed(self.try_claim(&[]).await)
    }

    /// Confirms an offered task.
    pub async fn confirm_task(&self, ticket: &Ticket) -> Claim {
        self.run(ConfirmTask { ticket: ticket.clone() })
            .await
            .expect("a live session may confirm")
    }

    /// Withdraws a claim and returns the key of the task that it released.
    pub async fn withdraw_task(&self, request: RequestNo) -> Option<String> {
        self.run(WithdrawTask { request, confirm: None })
            .await
            .expect("a withdrawal is accepted")
            .key
    }

    /// Completes a claimed task.
    pub async fn complete(&self, claim: &ClaimRef) -> Result<TaskChanged> {
        let task = TaskQueue::find(&self.store, &id_prefix(&claim.key)).await?;
        self.run(CompleteTask::new(claim.key.clone(), task.record.id, claim.token, None))
            .await
    }

    /// Fails a claimed task.
    pub async fn fail(&self, claim: &ClaimRef, reason: &str, retry: bool) -> Result<TaskChanged> {
        let audit = r#"{"decision_type":"dead_letter"}"#.to_owned();
        let body = FailTask::new(claim.key.clone(), claim.token, reason.to_owned(), retry, audit);
        self.run(body).await
    }

    /// Cancels a task.
    pub async fn cancel(&self, key: &str, reason: Option<&str>) -> Result<TaskChanged> {
        let body = CancelTask::new(key.to_owned(), reason.map(str::to_owned));
        self.run(body).await
    }

    /// Retries a finished task.
    pub async fn redrive(&self, key: &str) -> Result<TaskChanged> {
        self.run(RedriveTask::new(key.to_owned())).await
    }

    /// Releases a claimed task.
    pub async fn release_task(&self, claim: &ClaimRef) -> Result<TaskChanged> {
        let body = ReleaseTask {
            key: claim.key.clone(),
            token: claim.token,
        };
        self.run(body).await
    }

    /// Requests an approval and returns its key.
    pub async fn request(&self, body: RequestApproval) -> String {
        self.run(body.seal()).await.expect("the request is well-formed").key
    }

    /// Votes to approve.
    pub async fn approve(&self, approval: &str) -> Result<ApprovalRef> {
        self.run(vote(approval, Verdict::Approve)).await
    }

    /// Votes to reject.
    pub async fn reject(&self, approval: &str) -> Result<ApprovalRef> {
        self.run(vote(approval, Verdict::Reject)).await
    }

    /// Fetches the verdict on this client's own approval request.
    pub async fn consume(&self, approval: &str) -> Consumed {
        self.run(consume_request(approval, None))
            .await
            .expect("this client requested the approval")
    }
}

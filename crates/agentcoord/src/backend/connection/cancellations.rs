//! Tracks what this client's dropped futures and guards have left behind, so that it can be withdrawn.

use std::collections::{HashSet, VecDeque};

use agentcoord_core::ids::{RequestNo, Token};
use agentcoord_core::op::Actor;
use agentcoord_core::task::{FailTask, ReleaseTask, TurnTasks};
use agentcoord_core::{Disposition, Result};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::requests::{RequestNumberGuard, SPARE_SLOTS};

/// How many released locks and claims a client remembers, which takes up to 1 MiB.
const MAX_REMEMBERED_RELEASES: usize = 1 << 17;

/// A request to withdraw, identified by its number.
#[derive(Debug)]
pub(crate) struct CancelledRequest {
    pub(super) request: RequestNo,
    pub(super) confirm: Option<RequestNo>,
    /// Keeps the reply in the backend until the withdrawal. If the reply was lost, only that copy names the lock.
    _unresolved: Option<RequestNumberGuard>,
}

impl CancelledRequest {
    /// The request has been sent, but its reply is unknown.
    pub(super) fn sent(request: RequestNumberGuard) -> Self {
        Self {
            request: request.number,
            confirm: None,
            _unresolved: Some(request),
        }
    }

    /// The request is queued. Its ticket stays in the backend, but the reply to a confirmation is only kept while it's
    /// unknown.
    pub(super) fn queued(request: RequestNo, confirm: Option<RequestNumberGuard>) -> Self {
        Self {
            request,
            confirm: confirm.as_ref().map(|confirm| confirm.number),
            _unresolved: confirm,
        }
    }
}

/// Something to withdraw on behalf of a dropped future or guard.
#[derive(Debug)]
pub(crate) enum Cancellation {
    Lock(Actor, CancelledRequest),
    Task(Actor, CancelledRequest),
    Release(Actor, Token),
    Unclaim(Actor, ReleaseTask),
    Fail(Actor, Box<FailTask>),
    /// A turn whose reply is unknown. Its tasks are finished, unless the lock they depend on has been lost, and its
    /// claims are put back.
    Turn(Actor, Box<TurnTasks>, RequestNumberGuard, Option<Token>),
}

/// The outstanding cancellations of one client.
#[derive(Debug)]
pub(crate) struct Cancellations {
    // Never held across an await.
    queue: Mutex<VecDeque<Cancellation>>,
    ready: Notify,
    /// The number of queued and running cancellations.
    outstanding: watch::Sender<usize>,
    /// The latest locks and claims that the client has given up, in case Redis loses those writes.
    released: Mutex<VecDeque<Token>>,
}

/// A request in flight. If it's dropped before it's resolved, its cancellation is queued to run in the background.
pub(super) struct InFlight<'a> {
    pub(super) cancellations: &'a Cancellations,
    /// `None` once the request is resolved.
    pub(super) if_dropped: Option<Cancellation>,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        if let Some(cancellation) = self.if_dropped.take() {
            self.cancellations.add(cancellation);
        }
    }
}

/// Returns whether a request got a reply. Any reply, even a refusal, leaves nothing to clean up or retry.
pub(super) fn is_definite<T>(outcome: &Result<T>) -> bool {
    match outcome {
        Ok(_) => true,
        Err(error) => error.disposition() == Disposition::Permanent,
    }
}

/// A running cancellation. If it's dropped before it's done, it returns to its place in the queue, because a task
/// mustn't be put back before its result is recorded.
#[derive(Debug)]
pub(crate) struct RunningCancellation<'a> {
    cancellations: &'a Cancellations,
    pub(super) cancellation: Option<Cancellation>,
}

impl Cancellations {
    pub(crate) fn new() -> Self {
        Self {
            queue: Mutex::default(),
            ready: Notify::new(),
            outstanding: watch::Sender::new(0),
            released: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, cancellation: Cancellation) {
        // Count it before queuing it, since another thread may complete it right away and decrement the count.
        self.outstanding.send_modify(|n| *n += 1);
        self.queue.lock().push_back(cancellation);
        self.ready.notify_one();
    }

    /// Records that the program is done with a lock or claim.
    pub(crate) fn remember_release(&self, token: Token) {
        let mut released = self.released.lock();
        released.truncate(MAX_REMEMBERED_RELEASES - 1);
        released.push_front(token);
    }

    pub(crate) fn recent_releases(&self) -> HashSet<Token> {
        self.released.lock().iter().copied().collect()
    }

    /// Resolves when a cancellation is added, or when the queued ones should be retried.
    pub(crate) async fn wait_for_work(&self) {
        self.ready.notified().await;
    }

    pub(crate) fn retry_queued(&self) {
        self.ready.notify_one();
    }

    /// Starts the next cancellation, or several if they withdraw lock requests. The order of those doesn't matter, and a
    /// wait for a permit leaves dozens of them.
    pub(crate) fn start_batch(&self) -> Option<Vec<RunningCancellation<'_>>> {
        let mut queue = self.queue.lock();
        if queue.is_empty() {
            return None;
        }

        let lock_requests = queue.iter().take_while(|next| matches!(next, Cancellation::Lock(..)));
        let size = lock_requests.take(SPARE_SLOTS).count().max(1);
        let start = |cancellation| RunningCancellation {
            cancellations: self,
            cancellation: Some(cancellation),
        };
        Some(queue.drain(..size).map(start).collect())
    }

    pub(crate) async fn wait_until_empty(&self) {
        // This only fails if there's no sender, and `self` is the sender.
        drop(self.outstanding.subscribe().wait_for(|n| *n == 0).await);
    }
}

impl Drop for RunningCancellation<'_> {
    fn drop(&mut self) {
        match self.cancellation.take() {
            Some(cancellation) => self.cancellations.queue.lock().push_front(cancellation),
            None => self.cancellations.outstanding.send_modify(|n| *n -= 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn interrupted_cancellation_keeps_its_place_in_the_queue() {
        let cancellations = Cancellations::new();
        cancellations.add(Cancellation::Release(Actor::System, Token(1)));
        cancellations.add(Cancellation::Release(Actor::System, Token(2)));

        drop(cancellations.start_batch());

        let mut order = Vec::new();
        while let Some(mut batch) = cancellations.start_batch() {
            order.extend(batch[0].cancellation.take());
        }

        assert!(
            matches!(
                order[..],
                [Cancellation::Release(_, Token(1)), Cancellation::Release(_, Token(2))]
            ),
            "{order:?}"
        );
        cancellations.wait_until_empty().await;
    }
}

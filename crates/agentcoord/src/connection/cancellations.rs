//! Tracks what this client's dropped futures and guards have left behind, so that it can be withdrawn.

use std::collections::VecDeque;

use agentcoord_core::ids::{RequestNo, Token};
use agentcoord_core::op::Actor;
use agentcoord_core::task::{ReleaseTask, TurnTasks};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::requests::Unresolved;

/// A request to withdraw, identified by its number.
#[derive(Debug)]
pub(crate) struct CancelledRequest {
    pub(super) request: RequestNo,
    pub(super) confirm: Option<RequestNo>,
    /// Keeps the reply in the backend until the withdrawal. If the reply was lost, only that copy names the lock.
    _unresolved: Option<Unresolved>,
}

impl CancelledRequest {
    /// The request has been sent, but its reply is unknown.
    pub(super) fn asked(request: Unresolved) -> Self {
        Self {
            request: request.number,
            confirm: None,
            _unresolved: Some(request),
        }
    }

    /// The request is queued. Its ticket stays in the backend, but the reply to a confirmation is only kept while it's
    /// unknown.
    pub(super) fn waiting(request: RequestNo, confirm: Option<Unresolved>) -> Self {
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
    /// A turn whose reply is unknown. Its tasks are finished, unless the lock they depend on has been lost, and its
    /// claims are put back.
    Turn(Actor, Box<TurnTasks>, Unresolved, Option<Token>),
}

/// The outstanding cancellations of one client.
#[derive(Debug)]
pub(crate) struct Cancellations {
    // Never held across an await.
    waiting: Mutex<VecDeque<Cancellation>>,
    ready: Notify,
    /// The number of queued and running cancellations.
    outstanding: watch::Sender<usize>,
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

/// A running cancellation. If it's dropped before it's done, it returns to its place in the queue, because a task
/// mustn't be put back before its result is recorded.
#[derive(Debug)]
pub(crate) struct UnderWay<'a> {
    cancellations: &'a Cancellations,
    pub(super) cancellation: Option<Cancellation>,
}

impl Cancellations {
    pub(crate) fn new() -> Self {
        Self {
            waiting: Mutex::default(),
            ready: Notify::new(),
            outstanding: watch::Sender::new(0),
        }
    }

    pub(crate) fn add(&self, cancellation: Cancellation) {
        // Count it before queuing it, since another thread may complete it right away and decrement the count.
        self.outstanding.send_modify(|n| *n += 1);
        self.waiting.lock().push_back(cancellation);
        self.ready.notify_one();
    }

    /// Resolves when a cancellation is added, or when the queued ones should be retried.
    pub(crate) async fn ready(&self) {
        self.ready.notified().await;
    }

    pub(crate) fn try_again(&self) {
        self.ready.notify_one();
    }

    pub(crate) fn begin(&self) -> Option<UnderWay<'_>> {
        let cancellation = self.waiting.lock().pop_front()?;
        Some(UnderWay {
            cancellations: self,
            cancellation: Some(cancellation),
        })
    }

    pub(crate) async fn all_over(&self) {
        // This only fails if there's no sender, and `self` is the sender.
        drop(self.outstanding.subscribe().wait_for(|n| *n == 0).await);
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        match self.cancellation.take() {
            Some(cancellation) => self.cancellations.waiting.lock().push_front(cancellation),
            None => self.cancellations.outstanding.send_modify(|n| *n -= 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cancellation_that_was_dropped_under_way_waits_for_another_try() {
        let cancellations = Cancellations::new();
        cancellations.add(Cancellation::Release(Actor::System, Token(1)));
        cancellations.add(Cancellation::Release(Actor::System, Token(2)));
        drop(cancellations.begin());
        let mut order = Vec::new();
        while let Some(mut under_way) = cancellations.begin() {
            order.extend(under_way.cancellation.take());
        }
        assert!(
            matches!(
                order[..],
                [Cancellation::Release(_, Token(1)), Cancellation::Release(_, Token(2))]
            ),
            "{order:?}"
        );
        cancellations.all_over().await;
    }
}

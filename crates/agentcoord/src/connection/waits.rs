//! Keeps track of the requests that a client is waiting on, so that any other ticket of its own can be withdrawn.

use std::collections::HashSet;

use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::op::Actor;
use agentcoord_core::table::Table;
use agentcoord_core::{Result, boxed};
use parking_lot::Mutex;

use super::Connection;
use super::cancellations::{Cancellation, CancelledRequest};

/// The requests for locks and tasks that one client is waiting on.
#[derive(Debug, Default)]
pub(super) struct Waits(Mutex<HashSet<RequestNo>>);

/// Counts a request as awaited until it's dropped.
pub(super) struct WaitGuard<'a> {
    waits: &'a Waits,
    request: RequestNo,
}

impl Waits {
    /// Call this before sending the request, so that its ticket is never taken for an abandoned one.
    pub(super) fn begin(&self, request: RequestNo) -> WaitGuard<'_> {
        self.0.lock().insert(request);
        WaitGuard { waits: self, request }
    }

    pub(super) fn count(&self) -> usize {
        self.0.lock().len()
    }

    fn contains(&self, request: RequestNo) -> bool {
        self.0.lock().contains(&request)
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.waits.0.lock().remove(&self.request);
    }
}

impl Connection {
    pub(super) fn waits(&self) -> &Waits {
        &self.inner.shared.waits
    }

    /// Withdraws the tickets that this client has in a session, but is no longer waiting on. Nobody would confirm their
    /// offers, and a lock's ticket rejoins its queue each time, so it would keep the path locked indefinitely.
    #[boxed]
    pub(crate) async fn withdraw_finished_waits(&self, session: &Id) -> Result<()> {
        let actor = Actor::Session(session.clone());

        for request in self.find_finished_waits(session, Table::LockTicket).await? {
            self.cancel_later(Cancellation::Lock(actor.clone(), request));
        }
        for request in self.find_finished_waits(session, Table::TaskTicket).await? {
            self.cancel_later(Cancellation::Task(actor.clone(), request));
        }
        Ok(())
    }

    async fn find_finished_waits(&self, session: &Id, table: Table) -> Result<Vec<CancelledRequest>> {
        let mut finished = Vec::new();
        for ticket in self.store().await?.list_tickets(session, table).await? {
            // Other processes can act in the same session, and their waits are unknown here.
            if ticket.client() == self.client().as_str()
                && let Some(request) = ticket.request()
                && !self.waits().contains(request)
            {
                finished.push(CancelledRequest::queued(request, None));
            }
        }
        Ok(finished)
    }
}

//! Keeps track of the requests that a client is waiting on, so that any other ticket of its own can be withdrawn.

use std::collections::HashSet;

use agentcoord_core::ids::RequestNo;
use parking_lot::Mutex;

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

    pub(super) fn contains(&self, request: RequestNo) -> bool {
        self.0.lock().contains(&request)
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.waits.0.lock().remove(&self.request);
    }
}

//! Keeps track of the requests that a client is waiting on, so that any other ticket of its own can be withdrawn.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::ids::RequestNo;
use agentcoord_system::polling::keep_polling;
use parking_lot::Mutex;

/// The requests for locks and tasks that one client is waiting on.
#[derive(Debug, Default)]
pub(super) struct Waits {
    requests: Mutex<HashSet<RequestNo>>,
    /// Held by the wait whose periodic check is next. It's fair, so each one gets its turn.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Counts a request as awaited until it's dropped.
pub(super) struct WaitGuard<'a> {
    waits: &'a Waits,
    request: RequestNo,
}

impl Waits {
    /// Call this before sending the request, so that its ticket is never taken for an abandoned one.
    pub(super) fn begin(&self, request: RequestNo) -> WaitGuard<'_> {
        self.requests.lock().insert(request);
        WaitGuard { waits: self, request }
    }

    /// Returns `spacing` after the previous caller did, so that a worker with more idle slots doesn't check more often.
    pub(super) async fn take_turn(&self, spacing: Duration) {
        let turn = Arc::clone(&self.turn);
        keep_polling(async move {
            let _turn = turn.lock().await;
            tokio::time::sleep(spacing).await;
        })
        .await;
    }

    pub(super) fn contains(&self, request: RequestNo) -> bool {
        self.requests.lock().contains(&request)
    }
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.waits.requests.lock().remove(&self.request);
    }
}

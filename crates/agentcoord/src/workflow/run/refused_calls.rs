//! Notices a handler that keeps making calls after its run has ended.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a handler may keep making calls that are refused, as it does if it ignores their errors in a loop.
const MAX_REFUSAL_TIME: Duration = Duration::from_secs(5);

/// The calls that a handler has made in vain.
#[derive(Default)]
pub(crate) struct RefusedCalls {
    first_at: OnceLock<Instant>,
    overdue: Notify,
}

impl RefusedCalls {
    /// Records a refusal, and yields, so that a loop that ignores them can't take over its thread.
    pub(in crate::workflow) async fn record(&self) {
        if self.first_at.get_or_init(Instant::now).elapsed() >= MAX_REFUSAL_TIME {
            self.overdue.notify_one();
        }
        tokio::task::yield_now().await;
    }

    /// Waits until they've gone on for too long.
    pub(in crate::workflow) async fn overdue(&self) {
        self.overdue.notified().await;
    }
}

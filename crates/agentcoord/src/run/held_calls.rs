//! The calls that are waiting for their turn.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Delays are counted in ticks, which only pass while the handler could run. Another task may be blocking its thread.
pub(crate) const TICK: Duration = Duration::from_millis(50);

/// Each call has its own wake-up, because there may be a thousand of them.
#[derive(Default)]
pub(super) struct HeldCalls(pub(super) Mutex<HashMap<String, Arc<Notify>>>);

impl HeldCalls {
    /// Wakes the call whose turn it is, or all of them if there's nothing left to replay.
    pub(super) fn wake(&self, next: Option<&str>) {
        let mut wake_ups = self.0.lock();
        match next {
            Some(name) => wake_ups.remove(name).iter().for_each(|call| call.notify_one()),
            None => wake_ups.drain().for_each(|(_, call)| call.notify_one()),
        }
    }
}

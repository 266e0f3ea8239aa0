//! The calls that are waiting for their turn.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Patience is counted in ticks, which only pass while the call is being polled and its process is running.
pub(super) const TICK: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct HeldCalls {
    /// Each call has its own wake-up, because there may be a thousand of them.
    wake_ups: Mutex<HashMap<String, Arc<Notify>>>,
    pub(super) has_given_up_on_missing: AtomicBool,
    pub(super) has_given_up_on_unpolled: AtomicBool,
}

impl HeldCalls {
    pub(super) fn register(&self, name: &str, wake_up: &Arc<Notify>) {
        self.wake_ups.lock().insert(name.to_owned(), Arc::clone(wake_up));
    }

    /// Wakes the call whose turn it is, or all of them if there's nothing left to replay.
    pub(super) fn wake(&self, next: Option<&str>) {
        let mut wake_ups = self.wake_ups.lock();
        match next {
            Some(name) => wake_ups.remove(name).iter().for_each(|call| call.notify_one()),
            None => wake_ups.drain().for_each(|(_, call)| call.notify_one()),
        }
    }
}

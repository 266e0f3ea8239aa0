//! Lets only one of a handler's Tokio tasks react to an outcome at a time.
//!
//! Two tasks in a `JoinSet` may get their results a microsecond apart, on two threads, and then finish the other way
//! around. The handler would see another order than the one that's stored. So once a task has got an outcome, the
//! others wait until it has yielded or finished.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Wake, Waker};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task;
use tokio::time::timeout;

use super::held_calls::TICK;

/// How many ticks to wait for a task that's blocking its thread.
const PATIENCE: u32 = 10;

#[derive(Default)]
pub(super) struct Handovers {
    /// The latest one, and the task that it went to.
    latest: Mutex<(Weak<Handover>, Option<task::Id>)>,
    ended: Arc<Notify>,
}

/// Lasts until it's woken, which drops it.
struct Handover(Arc<Notify>);

impl Wake for Handover {
    fn wake(self: Arc<Self>) {}
}

impl Drop for Handover {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

impl Handovers {
    /// Waits until no other task is reacting to an outcome, and then keeps them waiting until this one yields.
    pub(super) async fn begin(&self) {
        let (mut awaited, mut ticks) = (Weak::new(), 0);
        while let Err(current) = self.try_begin(ticks >= PATIENCE) {
            if !std::mem::replace(&mut awaited, current).ptr_eq(&awaited) {
                ticks = 0;
            }
            ticks += u32::from(timeout(TICK, self.ended.notified()).await.is_err());
        }
    }

    /// Returns the handover that's in the way, if any.
    fn try_begin(&self, is_forced: bool) -> Result<(), Weak<Handover>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &*latest;
        if current.strong_count() > 0 && *owner != task::try_id() && !is_forced {
            return Err(current.clone());
        }

        let handover = Arc::new(Handover(Arc::clone(&self.ended)));
        *latest = (Arc::downgrade(&handover), task::try_id());
        // Tokio wakes whatever has yielded once the current task is no longer running.
        let _yielded = pin!(task::yield_now()).poll(&mut Context::from_waker(&Waker::from(handover)));
        Ok(())
    }
}

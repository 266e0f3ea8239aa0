//! Lets only one of a handler's Tokio tasks react to an outcome at a time.
//!
//! Two tasks in a `JoinSet` may get their results a microsecond apart, on two threads, and then finish the other way
//! around. The handler would see another order than the one that's stored. So once a task has got an outcome, the
//! others wait until it has yielded or finished.
//!
//! Reporting progress is part of reacting. Otherwise, the time that each report takes would decide the order.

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
    /// Shared by the progress reports that are in flight.
    reports: Mutex<Weak<Handover>>,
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

    /// Keeps outcomes back until a report has been made, and its caller has yielded.
    pub(super) async fn around_report<T>(&self, report: impl Future<Output = T>) -> T {
        let _held = self.join_reports();
        let outcome = report.await;
        drop(self.try_begin(true));
        outcome
    }

    fn join_reports(&self) -> Arc<Handover> {
        let mut reports = self.reports.lock();
        let held = reports
            .upgrade()
            .unwrap_or_else(|| Arc::new(Handover(Arc::clone(&self.ended))));
        *reports = Arc::downgrade(&held);
        held
    }

    /// Returns the handover that's in the way, if any.
    fn try_begin(&self, is_forced: bool) -> Result<(), Weak<Handover>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &*latest;
        if current.strong_count() > 0 && *owner != task::try_id() && !is_forced {
            return Err(current.clone());
        }
        let reports = self.reports.lock().clone();
        if reports.strong_count() > 0 && !is_forced {
            return Err(reports);
        }

        let handover = Arc::new(Handover(Arc::clone(&self.ended)));
        *latest = (Arc::downgrade(&handover), task::try_id());
        // Tokio wakes whatever has yielded once the current task is no longer running.
        let _yielded = pin!(task::yield_now()).poll(&mut Context::from_waker(&Waker::from(handover)));
        Ok(())
    }
}

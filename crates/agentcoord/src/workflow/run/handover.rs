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
use super::poll_watch::PollWatch;

/// How many ticks to wait for a task that's blocking its thread, or isn't polling its report.
const PATIENCE: u32 = 10;

#[derive(Default)]
pub(super) struct Handovers {
    /// The latest one, and the task that it went to.
    latest: Mutex<(Weak<Handover>, Option<task::Id>)>,
    ended: Arc<Notify>,
}

/// Lasts until it's woken, which drops it, or else for as long as its report.
struct Handover {
    ended: Arc<Notify>,
    report: Option<Arc<PollWatch>>,
}

impl Wake for Handover {
    fn wake(self: Arc<Self>) {}
}

impl Drop for Handover {
    fn drop(&mut self) {
        self.ended.notify_one();
    }
}

impl Handovers {
    /// Waits until no other task is reacting to an outcome, and then keeps them waiting until this one yields.
    pub(super) async fn begin(&self) {
        let (mut awaited, mut ticks) = (Weak::new(), 0);
        while let Err(current) = self.try_begin(ticks >= PATIENCE) {
            // A report that's being polled will get there, even if it has to wait out an outage.
            let report = current.upgrade().and_then(|handover| handover.report.clone());
            let is_reporting = report.is_some_and(|report| !report.is_unpolled());
            if !std::mem::replace(&mut awaited, current).ptr_eq(&awaited) || is_reporting {
                ticks = 0;
            }
            ticks += u32::from(timeout(TICK, self.ended.notified()).await.is_err());
        }
    }

    /// Makes a progress report. If the caller is reacting to an outcome, the others wait until it yields afterwards.
    pub(super) async fn report<F: Future + Unpin>(&self, report: F) -> F::Output {
        let watch = Arc::default();
        let Some(_reacting) = self.extend(&watch) else {
            return report.await;
        };
        let outcome = watch.run(report).await;
        drop(self.try_begin(true));
        outcome
    }

    fn extend(&self, report: &Arc<PollWatch>) -> Option<Arc<Handover>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &mut *latest;
        if current.upgrade()?.report.is_some() || *owner != task::try_id() {
            return None;
        }

        let handover = self.create(Some(Arc::clone(report)));
        *current = Arc::downgrade(&handover);
        Some(handover)
    }

    /// Returns the handover that's in the way, if any.
    fn try_begin(&self, is_forced: bool) -> Result<(), Weak<Handover>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &*latest;
        let is_in_the_way = |other: Arc<Handover>| other.report.is_some() || *owner != task::try_id();
        if current.upgrade().is_some_and(is_in_the_way) && !is_forced {
            return Err(current.clone());
        }

        let handover = self.create(None);
        *latest = (Arc::downgrade(&handover), task::try_id());
        // Tokio wakes whatever has yielded once the current task is no longer running.
        let _yielded = pin!(task::yield_now()).poll(&mut Context::from_waker(&Waker::from(handover)));
        Ok(())
    }

    fn create(&self, report: Option<Arc<PollWatch>>) -> Arc<Handover> {
        let ended = Arc::clone(&self.ended);
        Arc::new(Handover { ended, report })
    }
}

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
const MAX_WAIT_TICKS: u32 = 10;

#[derive(Default)]
pub(crate) struct DeliveryGate {
    /// The latest reaction, and its task.
    latest: Mutex<(Weak<Reaction>, Option<task::Id>)>,
    ended: Arc<Notify>,
}

/// A task's reaction to an outcome. It lasts until it's woken, which drops it, or else for as long as its report.
struct Reaction {
    ended: Arc<Notify>,
    report: Option<Arc<PollWatch>>,
}

#[expect(clippy::manual_noop_waker, reason = "waking it drops it")]
impl Wake for Reaction {
    fn wake(self: Arc<Self>) {}
}

impl Drop for Reaction {
    fn drop(&mut self) {
        self.ended.notify_one();
    }
}

impl DeliveryGate {
    /// Waits until no other task is reacting to an outcome, and then keeps them waiting until this one yields.
    pub(super) async fn enter(&self) {
        let (mut awaited, mut ticks) = (Weak::new(), 0);
        // Several tasks may give up on the same reaction at once. They still have to wait for each other.
        while let Err(current) = self.try_enter(|current| ticks >= MAX_WAIT_TICKS && current.ptr_eq(&awaited)) {
            // A report that's being polled will get there, even if it has to wait out an outage.
            let report = current.upgrade().and_then(|reaction| reaction.report.clone());
            let is_reporting = report.is_some_and(|report| !report.is_unpolled());
            if !std::mem::replace(&mut awaited, current).ptr_eq(&awaited) || is_reporting {
                ticks = 0;
            }
            ticks += u32::from(timeout(TICK, self.ended.notified()).await.is_err());
        }
    }

    /// Returns whether a task is still reacting to an outcome. It may be reporting progress, or its thread may be blocked.
    pub(super) fn is_busy(&self) -> bool {
        let current = self.latest.lock().0.upgrade();
        current.is_some_and(|reaction| reaction.report.as_ref().is_none_or(|report| !report.is_unpolled()))
    }

    /// Makes a progress report. If the caller is reacting to an outcome, the others wait until it yields afterwards.
    pub(crate) async fn report<F: Future + Unpin>(&self, report: F) -> F::Output {
        let watch = Arc::default();
        let Some(_reacting) = self.extend(&watch) else {
            return report.await;
        };
        let outcome = watch.run(report).await;
        drop(self.try_enter(|_| true));
        outcome
    }

    fn extend(&self, report: &Arc<PollWatch>) -> Option<Arc<Reaction>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &mut *latest;
        if current.upgrade()?.report.is_some() || *owner != task::try_id() {
            return None;
        }

        let reaction = self.create(Some(Arc::clone(report)));
        *current = Arc::downgrade(&reaction);
        Some(reaction)
    }

    /// Returns the reaction that's in the way, unless there's none or the caller may pass it.
    fn try_enter(&self, may_pass: impl FnOnce(&Weak<Reaction>) -> bool) -> Result<(), Weak<Reaction>> {
        let mut latest = self.latest.lock();
        let (current, owner) = &*latest;
        let is_in_the_way = |other: Arc<Reaction>| other.report.is_some() || *owner != task::try_id();
        if current.upgrade().is_some_and(is_in_the_way) && !may_pass(current) {
            return Err(current.clone());
        }

        let reaction = self.create(None);
        *latest = (Arc::downgrade(&reaction), task::try_id());
        // Tokio wakes whatever has yielded once the current task is no longer running.
        let _yielded = pin!(task::yield_now()).poll(&mut Context::from_waker(&Waker::from(reaction)));
        Ok(())
    }

    fn create(&self, report: Option<Arc<PollWatch>>) -> Arc<Reaction> {
        let ended = Arc::clone(&self.ended);
        Arc::new(Reaction { ended, report })
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tasks_that_give_up_on_a_blocked_thread_still_react_one_at_a_time() {
        let gate = Arc::new(DeliveryGate::default());
        let blocked = gate.create(None);
        gate.latest.lock().0 = Arc::downgrade(&blocked);

        let events = Arc::new(Mutex::new(Vec::new()));
        let react = |(gate, events): (Arc<DeliveryGate>, Arc<Mutex<Vec<&'static str>>>)| async move {
            gate.enter().await;
            events.lock().push("entered");
            gate.report(pin!(sleep(TICK))).await;
            events.lock().push("reported");
        };
        let tasks = std::iter::repeat_n((gate, Arc::clone(&events)), 2).map(react);
        tasks.collect::<JoinSet<_>>().join_all().await;

        assert_eq!(*events.lock(), ["entered", "reported", "entered", "reported"]);
    }
}

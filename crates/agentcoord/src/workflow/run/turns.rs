//! Holds back a call's outcome until it's the one that the handler should get next.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use agentcoord_core::boxed;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::Call;
use super::held_calls::TICK;
use crate::workflow::replay::Turn;

/// How long a replay stands still for a call that hasn't been made. A deploy may have removed it.
const PATIENCE_WITH_MISSING: u32 = 10;
/// How long it stands still for a call that the handler has stopped polling, and never got the outcome of.
const PATIENCE_WITH_UNPOLLED: u32 = 40;
/// Once it has waited in vain, there are usually more such calls.
const PATIENCE_AFTERWARDS: u32 = 2;

impl Call {
    /// Waits until the handler may have this call's outcome. Nothing else may be awaited before the call is dropped.
    #[boxed]
    pub async fn wait_for_turn(&self) {
        let turn = self.run.replay().turn(self.name());
        if turn == Turn::Soon {
            tokio::task::yield_now().await;
        }
        if turn != Turn::Now {
            self.wait_for_earlier_outcomes().await;
        }
        if self.run.watches.is_watching(self.name()) {
            self.run.handovers.begin().await;
        }
    }

    /// Wakes the call whose outcome is due next. It may have been behind the calls of a section that's now been skipped.
    pub(in crate::workflow) fn wake_next(&self) {
        let next = self.run.replay().due_beside(self.name());
        self.run.held.wake(next.as_deref());
    }

    async fn wait_for_earlier_outcomes(&self) {
        let held = &self.run.held;
        let wake_up = Arc::new(Notify::new());
        let (mut clock, mut ticks) = (0, 0);

        loop {
            held.register(self.name(), &wake_up);
            let (turn, now) = {
                let mut replay = self.run.replay();
                (replay.turn(self.name()), replay.clock())
            };
            if std::mem::replace(&mut clock, now) != now {
                ticks = 0;
            }

            let (patience, has_given_up) = match turn {
                Turn::Now | Turn::Soon => return,
                Turn::AfterMissing => (PATIENCE_WITH_MISSING, &held.has_given_up_on_missing),
                Turn::After(other) => {
                    // Any other call will get there, even if it has to wait out an outage.
                    if self.run.watches.unpolled_for(&other).is_none() {
                        ticks = 0;
                    }
                    (PATIENCE_WITH_UNPOLLED, &held.has_given_up_on_unpolled)
                }
            };

            if ticks >= patience || (ticks >= PATIENCE_AFTERWARDS && has_given_up.load(Ordering::Relaxed)) {
                has_given_up.store(true, Ordering::Relaxed);
                let next = self.run.replay().stop_waiting(self.name());
                held.wake(next.as_deref());
            } else if timeout(TICK, wake_up.notified()).await.is_err() {
                ticks += 1;
            }
        }
    }
}

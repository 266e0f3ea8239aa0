//! Holds back a call's outcome until it's the one that the handler should get next, and times the replay's stalls.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::boxed;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Call;
use crate::workflow::replay::{Stage, Turn};

/// Delays are counted in ticks, which only pass while the handler could run. Another task may be blocking its thread.
pub(in crate::workflow) const TICK: Duration = Duration::from_millis(50);
/// How long a replay has to stand still to count as stalled.
const STALL_TICKS: u32 = 20;
/// Once it has skipped one call, there are usually more.
const LATER_STALL_TICKS: u32 = 2;

/// The calls that are waiting for their turn. Each has its own wake-up, because there may be a thousand of them.
#[derive(Default)]
pub(super) struct HeldCalls(Mutex<HashMap<String, Arc<Notify>>>);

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
            self.run.gate.enter().await;
        }
    }

    /// Wakes the call whose outcome is due next, once something has been skipped.
    pub(in crate::workflow) fn wake_next(&self) {
        let next = self.run.replay().due_beside(self.name());
        self.run.held.wake(next.as_deref());
    }

    async fn wait_for_earlier_outcomes(&self) {
        let wake_up = Arc::new(Notify::new());
        let (mut last_clock, mut ticks) = (0, 0);

        loop {
            let held = &self.run.held;
            held.0.lock().insert(self.name().to_owned(), Arc::clone(&wake_up));
            let (turn, clock, has_skipped) = {
                let mut replay = self.run.replay();
                (replay.turn(self.name()), replay.clock, replay.turns.has_skipped)
            };
            let is_stalled = match turn {
                Turn::Now | Turn::Soon => return,
                Turn::AfterMissing => true,
                // Any other call will get there, even if it has to wait out an outage.
                Turn::After(other) => self.run.watches.unpolled_for(&other).is_some(),
            };
            if !is_stalled || clock != last_clock {
                (last_clock, ticks) = (clock, 0);
            }

            if ticks >= STALL_TICKS || (has_skipped && ticks >= LATER_STALL_TICKS) {
                self.run.replay().end_stall(self.name());
                self.wake_next();
                continue;
            }
            tokio::select! {
                () = wake_up.notified() => {}
                has_counted = self.tick() => ticks += u32::from(has_counted),
            }
        }
    }

    /// Reports that the Python event loop that's awaiting this call is running. Returns whether to keep reporting that.
    ///
    /// A Rust handler doesn't need to, because it polls the call's timers itself.
    pub fn record_pulse(&self) -> bool {
        let replay = self.run.replay();
        let is_blocking_wait = self.method().is_wait() && replay.open.get(self.name()).has_started;
        let may_be_held = replay.stage == Stage::Loading || (replay.history.is_resumed && !is_blocking_wait);
        *self.has_pulse.lock() = may_be_held.then_some(true);
        may_be_held
    }

    /// Waits for one [`TICK`], and returns whether the handler could run during it.
    pub(in crate::workflow) async fn tick(&self) -> bool {
        tokio::time::sleep(TICK).await;
        self.has_pulse.lock().as_mut().is_none_or(std::mem::take)
    }
}

//! Holds back a call's outcome until it's the one that the handler should get next, and times the replay's stalls.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::boxed;
use tokio::sync::Notify;

use super::Call;
use super::held_calls::TICK;
use crate::replay::error::WorkflowError;
use crate::replay::{Replay, Stage, Turn};

/// How long a replay has to stand still to count as stalled.
const STALL_TICKS: u32 = 20;
/// Once it has skipped one call, there are usually more.
const LATER_STALL_TICKS: u32 = 2;
/// How long it has to stand still before a new call is refused. That gives a stall time to end first.
const REFUSAL_TICKS: u32 = STALL_TICKS + 10;

/// Each call counts its own ticks. Thousands of them would leave no time to deliver outcomes, so their ticks are longer.
fn tick_length(replay: &Replay) -> Duration {
    const CALLS_PER_TICK: usize = 500;
    TICK * (1 + u32::try_from(replay.open.count() / CALLS_PER_TICK).unwrap_or(0))
}

impl Call {
    /// Fails the task unless this call follows on from the earlier runs. Another branch of the handler may be about to
    /// make the saved call that's missing, so this waits for as long as the replay is moving.
    #[boxed]
    pub(crate) async fn require_same_course(&self) -> Result<(), WorkflowError> {
        let (mut last_clock, mut ticks) = (0, 0);
        loop {
            {
                let mut replay = self.run.replay();
                let Some(refusal) = replay.find_divergence(self.name()) else {
                    return Ok(());
                };
                replay.require_running(false)?;
                // The other branches are being stopped, so they may never get there.
                if replay.is_over() {
                    return Err(WorkflowError::RunEnded);
                }
                if replay.clock != last_clock {
                    (last_clock, ticks) = (replay.clock, 0);
                }
                if ticks >= REFUSAL_TICKS {
                    replay.record_doubts(self.name());
                    return Err(replay.halt_with(refusal));
                }
            }
            ticks += u32::from(self.tick().await);
        }
    }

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
        // Only Rust calls are watched.
        if self.run.watches.is_watching(self.name()) {
            self.run.gate.enter().await;
        }
    }

    /// Wakes the call whose outcome is due next, which may have been behind a saved section's calls.
    pub(crate) fn wake_next(&self) {
        let next = self.run.replay().due_beside(self.name());
        self.run.held.wake(next.as_deref());
    }

    async fn wait_for_earlier_outcomes(&self) {
        let wake_up = Arc::new(Notify::new());
        let (mut last_clock, mut ticks) = (0, 0);

        loop {
            self.run.held.0.lock().insert(self.name().into(), Arc::clone(&wake_up));
            {
                let mut replay = self.run.replay();
                let is_stalled = match replay.turn(self.name()) {
                    Turn::Now | Turn::Soon => return,
                    Turn::AfterMissing => true,
                    // Any other call will get there, even if it has to wait out an outage.
                    Turn::After(other) => self.run.watches.unpolled_for(&other).is_some(),
                };
                if !is_stalled || self.run.gate.is_busy() || replay.clock != last_clock {
                    (last_clock, ticks) = (replay.clock, 0);
                }
                if ticks >= STALL_TICKS || (replay.turns.has_given_up_waiting && ticks >= LATER_STALL_TICKS) {
                    replay.end_stall(self.name());
                    self.run.held.wake(replay.due_beside(self.name()).as_deref());
                    continue;
                }
            }
            tokio::select! {
                () = wake_up.notified() => {}
                has_counted = self.tick() => ticks += u32::from(has_counted),
            }
        }
    }

    /// Reports that the Python event loop that's awaiting this call is running. Returns when to report again, if at all.
    ///
    /// A Rust handler doesn't need to, because it polls the call's timers itself.
    pub fn record_pulse(&self) -> Option<Duration> {
        let replay = self.run.replay();
        let may_be_held = if replay.open.get(self.name()).has_started {
            replay.due_beside(self.name()).is_some()
        } else {
            replay.stage == Stage::Loading || replay.history.is_resumed
        };
        *self.has_pulse.lock() = may_be_held.then_some(true);
        may_be_held.then(|| tick_length(&replay) * 4 / 5)
    }

    /// Waits for one tick, and returns whether the handler could run during it.
    pub(crate) async fn tick(&self) -> bool {
        let length = tick_length(&self.run.replay());
        tokio::time::sleep(length).await;
        self.has_pulse.lock().as_mut().is_none_or(std::mem::take)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::{Caller, Method};
    use crate::run::Run;

    #[test]
    fn thousands_of_calls_report_no_more_often_than_hundreds_do() {
        let count_reports_per_second = |count: u32| {
            let run = Arc::new(Run::default());
            let open = |number: u32| Call::open(&run, Method::Step, &number.to_string(), Caller::default());
            let calls: Vec<Call> = (0..count).map(|number| open(number).expect("a new name")).collect();
            f64::from(count) / calls[0].record_pulse().expect("it's loading").as_secs_f64()
        };
        assert!(count_reports_per_second(5_000) < count_reports_per_second(499));
    }
}

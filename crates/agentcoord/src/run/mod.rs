//! Shares one run of a handler between its concurrent calls, and makes them wait for each other where they have to.
//!
//! The [`Replay`] makes the decisions. This adds the lock, the wake-ups, and the timers that detect a stall or a deadlock.

mod blockers;
mod cache;
mod call;
mod delivery_gate;
mod handover;
mod held_calls;
mod poll_watch;
mod saves;
mod turns;
mod worker_mode;

use std::sync::OnceLock;

use agentcoord_core::workflow::KnownSteps;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OnceCell};
use tokio::time::Instant;

pub use self::call::Call;
use self::delivery_gate::DeliveryGate;
use self::held_calls::HeldCalls;
pub(crate) use self::held_calls::TICK;
use self::poll_watch::PollWatches;
pub(crate) use self::saves::save_alone;
pub(crate) use self::worker_mode::WorkerMode;
use crate::backend::connection::streams::StreamWriter;
use crate::replay::{Replay, Stage};

#[derive(Default)]
pub(crate) struct Run {
    // Never held across an await.
    replay: Mutex<Replay>,
    /// Set once the replay has the task's history.
    pub(crate) loaded: OnceCell<()>,
    /// Held while the call log is being stored.
    pub(crate) storing: tokio::sync::Mutex<()>,
    /// The steps of this run and the earlier ones, for the worker to keep.
    pub(crate) known: Mutex<KnownSteps>,
    /// Set once the task has a stream, from this run or an earlier one.
    pub(crate) stream: OnceLock<StreamWriter>,
    /// Where the history was read. A step may emit from a thread that has no runtime.
    pub(crate) runtime: OnceLock<Handle>,
    first_call_at: OnceLock<Instant>,
    /// Announces the end of each call, and each new stage.
    changed: Notify,
    held: HeldCalls,
    pub(crate) gate: DeliveryGate,
    watches: PollWatches,
}

impl Run {
    pub(crate) fn new(replay: Replay) -> Self {
        Self {
            replay: Mutex::new(replay),
            ..Self::default()
        }
    }

    pub(crate) fn replay(&self) -> MutexGuard<'_, Replay> {
        self.replay.lock()
    }

    pub(crate) fn advance(&self, stage: Stage) {
        self.replay().advance(stage);
        self.changed.notify_waiters();
    }

    /// Waits until the replay meets a condition.
    pub(crate) async fn wait_until(&self, is_met: impl Fn(&Replay) -> bool) {
        loop {
            let changed = self.changed.notified();
            if is_met(&self.replay()) {
                return;
            }
            changed.await;
        }
    }
}

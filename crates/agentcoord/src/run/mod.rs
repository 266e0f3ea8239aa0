//! Shares one run of a handler between its concurrent calls, and makes them wait for each other where they have to.
//!
//! The [`Replay`] makes the decisions. This adds the lock, the wake-ups, and the timers that detect a stall or a deadlock.

mod cache;
mod call;
mod delivery_gate;
mod handover;
mod held_calls;
mod poll_watch;
mod saves;
mod turns;
mod wait_watcher;
mod waits;
mod worker_mode;

use std::sync::{Arc, OnceLock};

use agentcoord_core::task::ProgressTask;
use agentcoord_core::workflow::KnownSteps;
use agentcoord_core::workflow::SetState;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OnceCell};
use tokio::time::Instant;

pub use self::call::Call;
use self::delivery_gate::DeliveryGate;
use self::held_calls::HeldCalls;
pub(crate) use self::held_calls::TICK;
pub(crate) use self::poll_watch::PollWatch;
use self::poll_watch::PollWatches;
pub(crate) use self::saves::save_alone;
pub(crate) use self::wait_watcher::WaitWatcher;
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
    /// Set if a worker is polling the handler.
    handler: Option<Arc<PollWatch>>,
    /// Each request that saves a wait shares this, so that it can't overtake the wait's withdrawal.
    pub(crate) wait_requests: Arc<tokio::sync::RwLock<()>>,
    /// The latest reports of progress and state, if they've been held back in case that later ones follow.
    pub(crate) held_reports: Mutex<(Option<ProgressTask>, Option<SetState>)>,
    /// The pending waits.
    chosen: HeldCalls,
    /// Tells the [`WaitWatcher`] of a change that concerns no other call.
    watcher_news: Notify,
    /// Announces that the steps that were held for the waits may start.
    released: Notify,
    slow_step_notice: OnceLock<()>,
}

impl Run {
    pub(crate) fn new(replay: Replay, handler: Option<Arc<PollWatch>>) -> Self {
        Self {
            handler,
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

    /// Stops watching the waits that have been abandoned.
    pub(crate) fn notify_watcher(&self) {
        self.watcher_news.notify_one();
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

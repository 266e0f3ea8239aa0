//! What a wait and a new step do while the [watcher](super::wait_watcher) decides which goes next.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::boxed;
use agentcoord_core::time::millis;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::held_calls::TICK;
use super::wait_watcher::{BRANCH_TICKS, WaitWatcher};
use super::{Call, Run};
use crate::replay::error::WorkflowError;
use crate::replay::{Ending, OpenCall, PendingWait, Phase, Poller};

/// How long a woken wait may go unpolled, once its handler has been polled since.
const NEGLECT_IN_HANDLER: Duration = Duration::from_millis(100);
/// The same where nothing shows that it has had its chance. Its thread may only be blocked.
const NEGLECT_ELSEWHERE: Duration = Duration::from_secs(10);

impl Run {
    /// Returns whether a Rust handler has stopped polling a call, as it does with the pinned loser of a `select!`.
    pub(super) fn is_neglected(&self, name: &str, call: &OpenCall) -> bool {
        let Some(time) = self.watches.unpolled_for(name) else {
            return false;
        };
        match (call.caller.poller, &self.handler) {
            (Poller::Handler, Some(handler)) => time >= NEGLECT_IN_HANDLER && handler.is_asleep(),
            (Poller::Handler, None) => time >= TICK * BRANCH_TICKS,
            _ => time >= NEGLECT_ELSEWHERE,
        }
    }

    /// Records whether all the branches of a Python handler are waiting. An asyncio handler reports this once a tick.
    pub(crate) fn report_branches(&self, are_idle: bool) {
        let mut replay = self.replay();
        let turnover = replay.waits.turnover;
        let report = &mut replay.waits.branches;
        let is_news = are_idle && !(report.are_idle && report.turnover == turnover);

        report.count = if report.turnover == turnover {
            report.count + 1
        } else {
            0
        };
        (report.turnover, report.are_idle) = (turnover, are_idle);
        if is_news {
            self.watcher_news.notify_one();
        }
    }
}

impl Call {
    /// Waits until this wait is the next to be delivered, and returns what has ended it. `watcher` is only called if no
    /// other wait has started one.
    pub(crate) async fn wait_until_chosen(
        &self,
        wait: PendingWait,
        watcher: impl FnOnce() -> WaitWatcher + Send,
    ) -> Result<Ending, WorkflowError> {
        let wake_up = Arc::new(Notify::new());
        self.run
            .chosen
            .0
            .lock()
            .insert(self.name().into(), Arc::clone(&wake_up));

        let was_watched = {
            let mut replay = self.run.replay();
            replay.set_phase(self.name(), Phase::Pending(wait));
            std::mem::replace(&mut replay.waits.is_watched, true)
        };
        if !was_watched {
            watcher().spawn(Arc::clone(&self.run));
        }

        loop {
            self.run.watcher_news.notify_one();
            wake_up.notified().await;

            let mut replay = self.run.replay();
            if let Some(ending) = replay.take_ending(self.name()) {
                return Ok(ending?);
            }
            replay.require_running(false)?;
            if !replay.waits.is_watched {
                return Err(WorkflowError::RunEnded);
            }
            // It was passed over while the handler wasn't polling it.
            self.run
                .chosen
                .0
                .lock()
                .insert(self.name().into(), Arc::clone(&wake_up));
        }
    }

    /// Gives the handler time to drop a wait that an earlier run has dropped after `after_ms`. If this returns, the
    /// reason for that has gone, as when a step beside it has failed, and now succeeded.
    #[boxed]
    pub(crate) async fn expect_drop(&self, after_ms: u64) -> Result<(), WorkflowError> {
        self.run.replay().set_phase(self.name(), Phase::Withdrawn);
        self.run.watcher_news.notify_one();

        let (mut last_clock, mut ticks) = (0, 0);
        loop {
            {
                let mut replay = self.run.replay();
                replay.require_running(false)?;
                if replay.is_over() || matches!(replay.open.get(self.name()).phase, Phase::Abandoned) {
                    return Err(WorkflowError::RunEnded);
                }
                if replay.clock != last_clock || replay.open.has_steps() {
                    (last_clock, ticks) = (replay.clock, 0);
                }
                // The handler's own timer may have dropped it.
                if ticks >= BRANCH_TICKS && millis(self.opened_at.elapsed()) >= 2 * after_ms {
                    replay.set_phase(self.name(), Phase::Opening);
                    return Ok(());
                }
            }
            ticks += u32::from(self.tick().await);
        }
    }

    /// Keeps a new step from starting until the waits that have already ended have been delivered, since the handler
    /// may then drop it.
    #[boxed]
    pub(crate) async fn let_ended_waits_pass(&self) {
        let run = &self.run;
        loop {
            let changed = run.changed.notified();
            if !run
                .replay()
                .is_replaying_wait(|name, call| run.is_neglected(name, call))
            {
                break;
            }
            drop(timeout(TICK, changed).await);
        }

        if run.replay().hold_for_waits(self.name()) {
            run.watcher_news.notify_one();
        }
        loop {
            let released = run.released.notified();
            if !run.replay().hold_for_waits(self.name()) {
                return;
            }
            released.await;
        }
    }

    /// Returns whether this wait has ended in this run, rather than an earlier one.
    pub(crate) fn has_ended(&self) -> bool {
        !matches!(
            self.run.replay().open.get(self.name()).phase,
            Phase::Opening | Phase::Replaying
        )
    }

    /// Records that Python will [report](Run::report_branches) on the handler's branches while this wait is open.
    pub fn expect_reports(&self) {
        self.run.replay().open.get_mut(self.name()).has_reports = true;
    }
}

//! Decides when a worker's slots may claim tasks, and knows when the worker has nothing left to wait for.
//!
//! A slot needs a [`ClaimPermit`] to claim a task, and keeps it while it runs that task and any that it claims in the
//! same transaction as recording an outcome. Three things can withhold a permit: the worker's limit on tasks, the
//! [`FailurePause`] of `tasks work`, and the [`Isolation`] of a task that may have killed a worker.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::failure_pause::FailurePause;
use super::isolation::{Admission, DRAIN_TIME, Isolation, LostClaims, OtherSlots};
use crate::task::{Fate, Task};

/// What all the slots of a worker are doing.
pub(super) struct Pace {
    // Never held across an await.
    state: Mutex<State>,
    /// Wakes the slots that are waiting for the state to change.
    changes: watch::Sender<()>,
    /// Tells the slots that are claiming to give up their permits.
    interruptions: watch::Sender<()>,
}

struct State {
    /// How many tasks the worker may start in all.
    limit: u64,
    started: u64,
    /// The slots that are making a claim, which counts against the limit in advance.
    claiming: u64,
    /// The slots that have a permit. Each is claiming, running a task, or both.
    permits: u64,
    /// The slots that have a task.
    running: u64,
    /// The claims that the worker is following without a permit.
    delegated: u64,
    /// The time by which every task that this worker failed or snoozed will be back in the queue.
    returned_by: Instant,
    pause: Option<FailurePause>,
    isolation: Isolation,
    lost_claims: LostClaims,
}

/// Whether a slot may claim a task.
enum Gate {
    Open,
    /// Not until the state changes, or until this time.
    Closed(Option<Instant>),
    LimitReached,
}

impl State {
    /// Decides whether a slot may claim a task.
    ///
    /// `own_permits` is 1 if the slot already has a permit and a task, and 0 if it has neither.
    fn gate(&self, own_permits: u64, now: Instant) -> Gate {
        if self.started + self.claiming >= self.limit {
            return Gate::LimitReached;
        }

        // A worker that's pausing after failures makes one claim at a time.
        if let Some(resume_at) = self.resume_at() {
            if resume_at > now {
                return Gate::Closed(Some(resume_at));
            }
            if self.claiming > 0 {
                return Gate::Closed(None);
            }
        }

        // While a task is isolated, only one slot may have a permit.
        let has_other_permits = self.permits > own_permits;
        match self.isolation.until(now) {
            Some(until) if has_other_permits => Gate::Closed(Some(until)),
            _ => Gate::Open,
        }
    }

    /// Describes the other slots, as seen by one that has a permit and has just claimed a task.
    fn other_slots(&self) -> OtherSlots {
        if self.permits == 1 {
            OtherSlots::Idle
        } else if self.running == 0 {
            OtherSlots::Claiming
        } else {
            OtherSlots::Running
        }
    }

    fn resume_at(&self) -> Option<Instant> {
        self.pause.as_ref()?.resume_at()
    }

    /// Whether a pause or an isolation may be keeping slots waiting at the gate.
    fn is_throttled(&self, now: Instant) -> bool {
        self.resume_at().is_some() || self.isolation.until(now).is_some()
    }

    fn expect_return(&mut self, delay: Duration) {
        // The backend counts in whole milliseconds.
        self.returned_by = self.returned_by.max(Instant::now() + delay + Duration::from_millis(1));
    }

    /// Whether one permit is all that's left of the worker's activity.
    fn is_idle(&self) -> bool {
        self.permits == 1 && self.delegated == 0
    }
}

impl Pace {
    pub(super) fn new(limit: u64, pause: Option<FailurePause>) -> Self {
        let state = State {
            limit,
            started: 0,
            claiming: 0,
            permits: 0,
            running: 0,
            delegated: 0,
            returned_by: Instant::now(),
            pause,
            isolation: Isolation::default(),
            lost_claims: LostClaims::default(),
        };
        Self {
            state: Mutex::new(state),
            changes: watch::Sender::new(()),
            interruptions: watch::Sender::new(()),
        }
    }

    /// Waits until a slot may claim a task. Returns `None` once the worker has reached its limit.
    pub(super) async fn acquire_permit(&self) -> Option<ClaimPermit<'_>> {
        let mut changes = self.changes.subscribe();
        loop {
            let reopens_at = {
                let mut state = self.state.lock();
                match state.gate(0, Instant::now()) {
                    Gate::Open => return Some(ClaimPermit::new(self, &mut state)),
                    Gate::Closed(until) => until,
                    Gate::LimitReached => return None,
                }
            };
            wait_for_change(&mut changes, reopens_at).await;
        }
    }

    /// Waits until the caller has the only permit, and none of the worker's tasks is still to return to the queue.
    /// Returns the number of tasks that have been started, for [`Pace::stop_if_still_idle`].
    pub(super) async fn wait_until_idle(&self) -> u64 {
        let mut changes = self.changes.subscribe();
        loop {
            let idle_at = {
                let state = self.state.lock();
                if state.is_idle() && state.returned_by <= Instant::now() {
                    return state.started;
                }
                state.is_idle().then_some(state.returned_by)
            };
            wait_for_change(&mut changes, idle_at).await;
        }
    }

    /// Stops all claiming, unless another slot has become active since [`Pace::wait_until_idle`] returned `started`.
    pub(super) fn stop_if_still_idle(&self, started: u64) {
        let mut state = self.state.lock();
        if state.is_idle() && state.started == started {
            state.limit = started;
        }
    }

    /// Keeps the worker from being idle until a task that it has just snoozed is back in the queue.
    pub(super) fn expect_return(&self, delay: Duration) {
        self.state.lock().expect_return(delay);
    }

    /// Keeps the worker from being idle while it follows one of its tasks without a slot.
    pub(super) fn delegate(self: &Arc<Self>) -> Delegation {
        self.state.lock().delegated += 1;
        Delegation(Arc::clone(self))
    }

    /// Updates the state for a claim that's over.
    fn record_fate(&self, state: &mut State, task: &Task, fate: &Fate) {
        let now = Instant::now();
        let was_throttled = state.is_throttled(now);

        if let Fate::Retried(_, delay) | Fate::Released(delay) = fate
            && !delay.is_zero()
        {
            state.expect_return(*delay);
        }
        if let Some(pause) = &mut state.pause
            && pause.record_fate(&task.detail().task, fate, now)
        {
            self.interruptions.send_replace(());
        }
        if let Fate::Lost { .. } = fate {
            state.lost_claims.add(task);
        }

        if was_throttled {
            self.changes.send_replace(());
        }
    }
}

async fn wait_for_change(changes: &mut watch::Receiver<()>, deadline: Option<Instant>) {
    // Either way, the caller looks at the state again.
    match deadline {
        Some(deadline) => drop(tokio::time::timeout_at(deadline, changes.changed()).await),
        None => drop(changes.changed().await),
    }
}

/// A slot's permission to claim a task and run it.
pub(super) struct ClaimPermit<'a> {
    pace: &'a Pace,
    interruptions: watch::Receiver<()>,
    is_claiming: bool,
    is_running: bool,
}

impl<'a> ClaimPermit<'a> {
    fn new(pace: &'a Pace, state: &mut State) -> Self {
        state.permits += 1;
        state.claiming += 1;

        Self {
            pace,
            interruptions: pace.interruptions.subscribe(),
            is_claiming: true,
            is_running: false,
        }
    }

    /// Resolves when the slot should withdraw its claim and give up this permit.
    pub(super) async fn interrupted(&mut self) {
        // This can only fail if the sender is dropped, and `self.pace` owns the sender.
        drop(self.interruptions.changed().await);
    }

    /// Starts a task that the slot has claimed. It may have to go back in the queue instead, to run alone later.
    pub(super) fn start(&mut self, task: &Task) -> Admission {
        let now = Instant::now();
        let mut state = self.pace.state.lock();
        let was_throttled = state.is_throttled(now);

        let other_slots = state.other_slots();
        let isolation_time = state.lost_claims.isolation_time(task);
        match state.isolation.admit(isolation_time, other_slots, now) {
            Admission::Start => {}
            Admission::Return => {
                // The other slots have to stop claiming, or the worker would never empty.
                self.pace.interruptions.send_replace(());
                return Admission::Return;
            }
            Admission::Postpone => return Admission::Postpone,
        }

        // The short isolation after a first crash isn't worth a warning.
        let is_last_chance = isolation_time.is_some_and(|time| time > DRAIN_TIME);
        if is_last_chance && other_slots == OtherSlots::Idle {
            tracing::warn!(
                "task {} has lost two workers, so this worker is running it with no other tasks",
                task.short_id()
            );
        }

        if let Some(pause) = &mut state.pause {
            pause.record_start(now);
        }
        state.claiming -= 1;
        state.started += 1;
        state.running += 1;
        self.is_claiming = false;
        self.is_running = true;

        if was_throttled {
            self.pace.changes.send_replace(());
        }
        Admission::Start
    }

    /// Asks to claim the next task right away, while the slot records the current one's outcome. Returns whether it
    /// may, in which case the claim counts against the worker's limit.
    pub(super) fn claim_next(&mut self) -> bool {
        let mut state = self.pace.state.lock();
        if !self.is_claiming && matches!(state.gate(1, Instant::now()), Gate::Open) {
            state.claiming += 1;
            self.is_claiming = true;
        }
        self.is_claiming
    }

    /// Records what became of the slot's task.
    pub(super) fn finish(&mut self, task: &Task, fate: &Fate) {
        let mut state = self.pace.state.lock();
        state.running -= 1;
        self.is_running = false;
        self.pace.record_fate(&mut state, task, fate);
    }
}

impl Drop for ClaimPermit<'_> {
    fn drop(&mut self) {
        let mut state = self.pace.state.lock();
        state.permits -= 1;
        state.claiming -= u64::from(self.is_claiming);
        state.running -= u64::from(self.is_running);
        self.pace.changes.send_replace(());
    }
}

/// A task that the worker follows without a slot, such as one whose claim another session holds on its behalf.
pub(super) struct Delegation(Arc<Pace>);

impl Delegation {
    /// Records what became of the task.
    pub(super) fn finish(self, task: &Task, fate: &Fate) {
        self.0.record_fate(&mut self.0.state.lock(), task, fate);
    }
}

impl Drop for Delegation {
    fn drop(&mut self) {
        self.0.state.lock().delegated -= 1;
        self.0.changes.send_replace(());
    }
}

//! Runs one schedule. It needs no session, so it carries on after a sleep or an outage that has expired one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::schedule::{BID_DELAY, BidForSchedule, RunSchedule, Schedule, SetSchedule};
use agentcoord_core::task::NewTask;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, boxed};
use agentcoord_util::duration::now_millis;
use futures_util::future::try_join;

use super::times::find_next;
use crate::backend::connection::{Connection, RECHECK_INTERVAL};

/// Timers stop while a machine sleeps, and another process may change the times, or make a bid that needs an answer.
const MAX_SLEEP: Duration = Duration::from_millis(BID_DELAY * 2 / 3);

/// One process's part in a schedule.
#[derive(Debug)]
pub struct Scheduler {
    name: String,
    cron: String,
    zone: String,
    task: NewTask,
    skip_if_unfinished: bool,
    max_sleep: Duration,
    /// When this process started the schedule, on the backend's clock.
    started: AtomicU64,
}

impl Scheduler {
    /// Fails with `Invalid` for anything that would keep the schedule from running later.
    pub fn new(name: String, cron: String, zone: String, task: NewTask) -> Result<Self> {
        let scheduler = Self {
            name,
            cron,
            zone,
            task,
            skip_if_unfinished: false,
            max_sleep: MAX_SLEEP,
            started: AtomicU64::new(0),
        };
        let times = scheduler.plan(now_millis())?;
        RunSchedule::new(times, scheduler.task.clone()).validate()?;
        Ok(scheduler)
    }

    /// Sets whether to skip a run while the last one's task is unfinished.
    #[must_use]
    pub fn skip_if_unfinished(mut self, skip: bool) -> Self {
        self.skip_if_unfinished = skip;
        self
    }

    /// Checks the stored schedule more often, so that [`Scheduler::run`] returns sooner once it's removed.
    #[must_use]
    pub fn check_every(mut self, interval: Duration) -> Self {
        self.max_sleep = interval.min(MAX_SLEEP);
        self
    }

    /// Stores the schedule, and makes up for a missed run.
    #[boxed]
    pub async fn start(&self, connection: &Connection, actor: &Actor) -> Result<Schedule> {
        let now = connection.store().await?.state().await?.clock.wall;
        self.started.store(now, Ordering::Relaxed);
        connection.run(actor, self.plan(now)?).await?;

        let (schedule, _) = self.catch_up(connection).await?;
        Ok(schedule)
    }

    /// Creates each task when it's due, until the schedule is removed.
    #[boxed]
    pub async fn run(&self, connection: &Connection) {
        let mut has_warned = false;
        let mut checked = None;
        loop {
            let outcome = match checked.take() {
                Some((schedule, now)) => self.act(connection, schedule, now).await,
                None => self.catch_up(connection).await,
            };
            let delay = match outcome {
                Ok((schedule, _)) if schedule.is_removed => return,
                Ok((schedule, now)) => {
                    has_warned = false;
                    if schedule.bidder == Some(self.started.load(Ordering::Relaxed)) {
                        // Take over soon after the bid has stood for long enough.
                        RECHECK_INTERVAL
                    } else if !self.has_own_times(&schedule) {
                        self.max_sleep
                    } else {
                        Duration::from_millis(schedule.next_run.saturating_sub(now))
                    }
                }
                Err(error) => {
                    if !has_warned {
                        tracing::warn!(%error, "could not run the schedule {}; still trying", self.name);
                    }
                    has_warned = true;
                    RECHECK_INTERVAL
                }
            };

            // Unless this schedule needs a look sooner, it shares the periodic check with the process's others.
            if delay >= self.max_sleep
                && let Ok(store) = connection.store().await
            {
                let next_check = connection.next_schedule_check();
                checked = next_check.wait(&store, &self.name, self.max_sleep).await;
            } else {
                tokio::time::sleep(delay.min(self.max_sleep)).await;
            }
        }
    }

    /// Creates a task if one is due. Returns the schedule afterward, and the time on the backend's clock.
    #[boxed]
    pub(super) async fn catch_up(&self, connection: &Connection) -> Result<(Schedule, WallMs)> {
        let (schedule, now) = self.read(connection).await?;
        self.act(connection, schedule, now).await
    }

    /// Like [`Scheduler::catch_up`], for a schedule and a time that have just been read.
    #[boxed]
    async fn act(&self, connection: &Connection, schedule: Schedule, now: WallMs) -> Result<(Schedule, WallMs)> {
        let (schedule, now) = self.bid_if_contested(connection, schedule, now).await?;
        // Another process's times were chosen for its own task, which may not be this one's.
        if schedule.is_removed || now < schedule.next_run || !self.has_own_times(&schedule) {
            return Ok((schedule, now));
        }

        let times = self.plan(now)?;
        let mut request = RunSchedule::new(times, self.task.with_new_id());
        request.skip_if_unfinished = self.skip_if_unfinished;
        connection.run(&Actor::System, request).await?;
        self.read(connection).await
    }

    /// Bids for this process's times if others are stored, if another process is bidding, or if the clock has been set
    /// back. Returns the schedule afterward, and the time.
    #[boxed]
    async fn bid_if_contested(
        &self,
        connection: &Connection,
        schedule: Schedule,
        now: WallMs,
    ) -> Result<(Schedule, WallMs)> {
        let times = self.plan(now)?;
        let is_settled = self.has_own_times(&schedule) && schedule.bidder.is_none();
        if schedule.is_removed || (is_settled && schedule.next_run <= times.next_run) {
            return Ok((schedule, now));
        }

        let bid = BidForSchedule::new(times, self.started.load(Ordering::Relaxed));
        connection.run(&Actor::System, bid).await?;
        self.read(connection).await
    }

    /// Reads the schedule and the time. If the backend has lost the schedule, this stores it again.
    #[boxed]
    async fn read(&self, connection: &Connection) -> Result<(Schedule, WallMs)> {
        loop {
            let store = connection.store().await?;
            let (stored, state) = try_join(store.schedule(&self.name), store.state()).await?;
            if let Some(schedule) = stored {
                return Ok((schedule, state.clock.wall));
            }

            let times = self.plan(state.clock.wall)?;
            connection.run(&Actor::System, times).await?;
        }
    }

    fn has_own_times(&self, schedule: &Schedule) -> bool {
        schedule.cron == self.cron && schedule.zone == self.zone
    }

    fn plan(&self, now: WallMs) -> Result<SetSchedule> {
        let next_run = find_next(&self.cron, &self.zone, now)?;
        Ok(SetSchedule::new(&self.name, &self.cron, &self.zone, next_run))
    }
}

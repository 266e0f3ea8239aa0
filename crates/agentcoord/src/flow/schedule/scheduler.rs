//! Runs one schedule. It needs no session, so it carries on after a sleep or an outage that has expired one.

use std::time::Duration;

use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::schedule::{RunSchedule, Schedule, SetSchedule};
use agentcoord_core::task::TaskSpec;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, boxed};
use agentcoord_util::duration::now_millis;
use futures_util::future::try_join;

use super::times::find_next;
use crate::backend::connection::{Connection, RECHECK_INTERVAL};

/// Timers stop while a machine sleeps, and another process may change the times.
const MAX_SLEEP: Duration = Duration::from_secs(30);

/// One process's part in a schedule.
#[derive(Debug)]
pub struct Scheduler {
    name: String,
    cron: String,
    zone: String,
    task: TaskSpec,
}

impl Scheduler {
    /// Fails with `Invalid` for anything that would keep the schedule from running later.
    pub fn new(name: String, cron: String, zone: String, task: TaskSpec) -> Result<Self> {
        let scheduler = Self { name, cron, zone, task };
        let times = scheduler.plan(&scheduler.cron, &scheduler.zone, now_millis())?;
        RunSchedule::new(times, scheduler.task.clone()).validate()?;
        Ok(scheduler)
    }

    /// Stores the schedule, and makes up for a missed run.
    #[boxed]
    pub async fn start(&self, connection: &Connection, actor: &Actor) -> Result<Schedule> {
        let now = connection.store().await?.state().await?.clock.wall;
        connection.run(actor, self.plan(&self.cron, &self.zone, now)?).await?;

        let (schedule, _) = self.catch_up(connection).await?;
        Ok(schedule)
    }

    /// Creates each task when it's due, until the schedule is removed.
    #[boxed]
    pub async fn run(&self, connection: &Connection) {
        let mut has_warned = false;
        loop {
            let delay = match self.catch_up(connection).await {
                Ok((schedule, _)) if schedule.is_removed => return,
                Ok((schedule, now)) => {
                    has_warned = false;
                    Duration::from_millis(schedule.next_run.saturating_sub(now))
                }
                Err(error) => {
                    if !has_warned {
                        tracing::warn!(%error, "could not run the schedule {}; still trying", self.name);
                    }
                    has_warned = true;
                    RECHECK_INTERVAL
                }
            };
            tokio::time::sleep(delay.min(MAX_SLEEP)).await;
        }
    }

    /// Creates a task if one is due. Returns the schedule afterward, and the time on the backend's clock.
    #[boxed]
    pub(super) async fn catch_up(&self, connection: &Connection) -> Result<(Schedule, WallMs)> {
        let (schedule, now) = self.read(connection).await?;
        if schedule.is_removed || now < schedule.next_run {
            return Ok((schedule, now));
        }

        // Follow the stored times, so that old and new processes agree during a deployment.
        let times = self.plan(&schedule.cron, &schedule.zone, now)?;
        connection
            .run(&Actor::System, RunSchedule::new(times, self.task.with_new_id()))
            .await?;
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

            let times = self.plan(&self.cron, &self.zone, state.clock.wall)?;
            connection.run(&Actor::System, times).await?;
        }
    }

    fn plan(&self, cron: &str, zone: &str, now: WallMs) -> Result<SetSchedule> {
        Ok(SetSchedule::new(&self.name, cron, zone, find_next(cron, zone, now)?))
    }
}

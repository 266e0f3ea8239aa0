//! Creates tasks at the times given by a cron expression.

mod scheduler;
#[cfg(test)]
mod tests;
mod times;

use std::future::IntoFuture;

use agentcoord_core::Result;
use agentcoord_core::schedule::{RemoveSchedule, Schedule};
use agentcoord_core::task::NewTask;
pub use scheduler::Scheduler;

use crate::session::{BuilderFuture, CoordinationClient};

impl CoordinationClient {
    /// Creates a copy of `task` whenever `cron` matches, until this client is closed or dropped. Await the builder to
    /// start doing that in the background.
    ///
    /// Any number of processes can run the same schedule, and each occurrence gets one task. If none of them was
    /// running, the next to start makes one late run. If their times differ, the latest to start decides. Within a
    /// minute of its end, the next latest takes over.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// coord.schedule("digest", "0 9 * * 1-5", "Write the digest").zone("America/New_York").await?;
    ///
    /// let schedules = coord.store().await?.schedules().await?;
    /// assert_eq!(schedules[0].name, "digest");
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn schedule<R>(
        &self,
        name: impl Into<String>,
        cron: impl Into<String>,
        task: impl Into<NewTask<R>>,
    ) -> ScheduleBuilder {
        ScheduleBuilder {
            client: self.clone(),
            name: name.into(),
            cron: cron.into(),
            zone: "UTC".to_owned(),
            task: task.into().untyped(),
            skip_if_unfinished: false,
        }
    }

    /// Stops a schedule in every process, until one of them starts it again. Returns whether it existed.
    ///
    /// # Errors
    /// `Stale` if the session has ended.
    pub async fn unschedule(&self, name: &str) -> Result<bool> {
        Ok(self.run(RemoveSchedule::new(name)).await?.has_changed)
    }
}

/// Builds a schedule. Await it to start the schedule.
///
/// It fails with `Invalid` for a bad name, expression or zone, or a task with a key, a start time or dependencies.
#[derive(Clone, Debug)]
#[must_use = "a schedule starts when it is awaited"]
pub struct ScheduleBuilder {
    client: CoordinationClient,
    name: String,
    cron: String,
    zone: String,
    task: NewTask,
    skip_if_unfinished: bool,
}

impl ScheduleBuilder {
    /// Sets the time zone, such as `America/New_York`. The default is UTC.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = zone.into();
        self
    }

    /// Skips a run while the last one's task is unfinished, so that runs neither overlap nor pile up during an outage.
    pub fn skip_if_unfinished(mut self) -> Self {
        self.skip_if_unfinished = true;
        self
    }

    async fn start(mut self) -> Result<Schedule> {
        let client = self.client;
        let _call = client.begin_call();
        client.resolve_touches(std::slice::from_mut(&mut self.task))?;

        let scheduler = Scheduler::new(self.name.clone(), self.cron, self.zone, self.task)?
            .skip_if_unfinished(self.skip_if_unfinished);
        let schedule = scheduler.start(client.connection(), client.actor()).await?;

        let stopped = client.running_schedules().add(self.name);
        client.connection().spawn_background(|connection| {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    _ = stopped => {}
                    () = scheduler.run(&connection) => {}
                }
            })
        })?;
        Ok(schedule)
    }
}

impl IntoFuture for ScheduleBuilder {
    type Output = Result<Schedule>;
    type IntoFuture = BuilderFuture<'static, Schedule>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.start())
    }
}

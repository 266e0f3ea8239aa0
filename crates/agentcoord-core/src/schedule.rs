//! Schedules, which create a task at recurring times.
//!
//! The rules never interpret a cron expression or a time zone. Clients work out the times, and the record says which
//! one is next, so that only one of them creates its task.

use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::{Error, Result};
use crate::limits;
use crate::op::{Blob, Verb};
use crate::task::{CreateTasks, Created, NewTask, TaskOptions};
use crate::time::{LeaseMs, NEVER, WallMs};

/// How long a [bid](BidForSchedule) has to stand, in milliseconds. Every process checks more often than that.
#[doc(hidden)]
pub const BID_DELAY: u64 = 30_000;

/// A run isn't repeated if the clock has been set back to less than this many milliseconds before it.
pub(crate) const CLOCK_SLIP: u64 = 60_000;

/// A schedule, with its last and next run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Schedule {
    /// Its name.
    pub name: String,
    /// Its cron expression.
    pub cron: String,
    /// The time zone that the expression is read in.
    pub zone: String,
    /// When its next task is due. If no process is running the schedule, this may be in the past.
    pub next_run: WallMs,
    /// When it last created a task.
    pub last_run: Option<WallMs>,
    /// That task's short ID.
    pub last_task: Option<String>,
    /// How many runs it has skipped since then, because that task was unfinished.
    #[serde(default)]
    pub skipped_runs: u64,
    /// Whether it has been removed. That stops its processes, whereas they'd restore a record that had been lost.
    pub is_removed: bool,
    /// The process that's [bidding](BidForSchedule) for its own times, identified by when it started the schedule.
    #[doc(hidden)]
    pub bidder: Option<WallMs>,
    /// When it made that bid.
    pub(crate) bid_at: Option<LeaseMs>,
}

impl Schedule {
    /// Records can only be listed by folder.
    pub(crate) const FOLDER: &str = "all";

    pub(crate) fn record_name(name: &str) -> String {
        format!("{}/{name}", Self::FOLDER)
    }

    pub(crate) fn has_times_of(&self, request: &SetSchedule) -> bool {
        self.cron == request.cron && self.zone == request.zone
    }
}

/// Adds a schedule, or changes its times.
///
/// # Behavior
/// - `setting_a_schedule_keeps_a_missed_run`.
/// - `the_newest_times_apply`.
/// - `a_corrected_clock_brings_the_next_run_forward`, but `no_occurrence_is_repeated_moments_later`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SetSchedule {
    /// The schedule's name.
    pub name: String,
    /// Its cron expression.
    pub cron: String,
    /// Its time zone.
    pub zone: String,
    /// Its first occurrence from now.
    pub next_run: WallMs,
}

impl SetSchedule {
    /// Creates the request.
    #[must_use]
    pub fn new(name: &str, cron: &str, zone: &str, next_run: WallMs) -> Self {
        Self {
            name: name.to_owned(),
            cron: cron.to_owned(),
            zone: zone.to_owned(),
            next_run,
        }
    }
}

impl Verb for SetSchedule {
    const NAME: &'static str = "schedule/set";
    type Reply = ScheduleChanged;

    fn validate(&self) -> Result<()> {
        check::name_like("name", &self.name, "daily-digest")?;
        check::text("cron", &self.cron, limits::NOTE_BYTES)?;
        check::name("zone", &self.zone)?;
        check::range("next_run", self.next_run, 0, NEVER)
    }
}

/// Asks for the caller's times to apply, unless a process that started the schedule later is still running.
///
/// Such a process answers by bidding too. That way, nobody has to renew anything for as long as they all agree.
///
/// # Behavior
/// - `an_unanswered_bid_takes_over_without_a_late_run`.
/// - `the_latest_live_process_wins_a_bid`.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BidForSchedule {
    /// The caller's times, and their first occurrence from now.
    pub schedule: SetSchedule,
    /// When the caller started the schedule.
    pub started: WallMs,
}

impl BidForSchedule {
    /// Creates the request.
    #[must_use]
    pub fn new(schedule: SetSchedule, started: WallMs) -> Self {
        Self { schedule, started }
    }
}

impl Verb for BidForSchedule {
    const NAME: &'static str = "schedule/bid";
    type Reply = ScheduleChanged;

    fn validate(&self) -> Result<()> {
        self.schedule.validate()?;
        check::range("started", self.started, 0, NEVER)
    }
}

/// Creates a schedule's task if it's due.
///
/// # Behavior
/// - `each_occurrence_creates_one_task`, and never early.
/// - `a_delayed_request_cannot_cause_two_late_runs`.
/// - `a_run_can_be_skipped_while_the_last_one_is_unfinished`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunSchedule {
    /// The schedule's times as the caller read them, and the occurrence that follows this run.
    pub schedule: SetSchedule,
    /// The task.
    pub task: NewTask,
    /// Its options, if it has any.
    pub(crate) options: Option<TaskOptions>,
    /// Whether to skip this occurrence if the schedule's last task is unfinished.
    #[serde(default)]
    pub skip_if_unfinished: bool,
}

impl RunSchedule {
    /// Creates the request.
    #[must_use]
    pub fn new(schedule: SetSchedule, task: impl Into<NewTask>) -> Self {
        let mut sealed = CreateTasks::new(vec![task.into()]);
        Self {
            schedule,
            task: sealed.tasks.remove(0),
            options: sealed.options.pop(),
            skip_if_unfinished: false,
        }
    }
}

impl Verb for RunSchedule {
    const NAME: &'static str = "schedule/run";
    type Reply = Created;

    fn validate(&self) -> Result<()> {
        self.schedule.validate()?;

        let task = &self.task;
        let has_start = task.not_before.is_some() || task.delay.is_some();
        if task.key.is_some() || has_start || !task.depends_on.is_empty() {
            let allowed = "one with no key, start time or dependencies, because a schedule creates it many times";
            return Err(Error::invalid("task", &task.title, allowed));
        }
        CreateTasks::validate_batch(std::slice::from_ref(task))
    }

    fn blobs(&self) -> Vec<Blob> {
        self.task.blobs()
    }
}

/// Removes a schedule, but not the tasks that it has created.
///
/// # Behavior
/// - `a_removed_schedule_is_gone_until_it_is_set_again`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RemoveSchedule {
    /// The schedule's name.
    pub name: String,
}

impl RemoveSchedule {
    /// Creates the request.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into() }
    }
}

impl Verb for RemoveSchedule {
    const NAME: &'static str = "schedule/remove";
    type Reply = ScheduleChanged;

    fn validate(&self) -> Result<()> {
        check::name_like("name", &self.name, "daily-digest")
    }
}

/// The outcome of a request that may change or remove a schedule's times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScheduleChanged {
    /// The schedule's name.
    pub name: String,
    /// Whether the request made any difference.
    pub has_changed: bool,
}

//! The progress of a worker's handlers. They share a session, so its own progress says nothing about any one of them.

use serde::{Deserialize, Serialize};

use super::workers::ANY_TAG;
use super::{Beat, TagRuns};
use crate::error::Result;
use crate::ids::Token;
use crate::op::Verb;
use crate::table::{Entry, Record, Table, record};
use crate::time::{LeaseMs, WallMs};
use crate::{check, limits};

/// Keeps a session alive, and reports on its handlers. It only adds an event when it moves a deadline, adds a tag or
/// samples a backlog.
///
/// # Behavior
/// - `session_ends_without_heartbeat`; `heartbeat_is_not_progress`; `healthy_sessions_are_never_due`.
/// - `each_handler_has_its_own_progress`; `handler_is_only_excused_by_its_own_wait_or_job`.
/// - `only_a_lost_worker_leaves_its_tasks_unserved`; `a_successor_closes_a_vacancy`.
/// - `a_clean_exit_says_whether_the_worker_was_a_service`; `workers_sample_the_backlog_when_it_changes`.
/// - `worker_says_what_holds_it_back`.
/// - `a_tags_runs_outlast_its_workers`; `workers_that_are_lost_together_count_as_one_crash`.
/// - `a_crash_is_only_charged_to_the_tags_that_were_running`.
/// - `another_crash_only_counts_once_a_worker_has_restarted_the_task`, if it has said that it marks restarts.
/// - `losing_a_worker_that_was_stopping_is_not_a_crash`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Heartbeat {
    /// Whether the session as a whole has made progress.
    pub progress: bool,
    /// Up to 64 handlers.
    pub handlers: Vec<HandlerReport>,
    /// Whether to forget the session's other handlers.
    pub is_complete: bool,
    /// Tags of the tasks that the session claims, such as [`ANY_TAG`]. The first 64 are kept.
    pub tags: Vec<String>,
    /// Whether it waits for tasks with those tags until it's told to stop.
    pub is_service: bool,
    /// How its workers are doing, if it has ever had any.
    #[doc(hidden)]
    pub worker: Option<WorkerReport>,
    /// Its workers' recent runs, by tag. If this is empty, the last report stands.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<TagRuns>,
}

impl Heartbeat {
    /// Reports that the session as a whole has made progress.
    #[must_use]
    pub fn with_progress() -> Self {
        Self {
            progress: true,
            ..Self::default()
        }
    }

    /// Reports on all of a session's handlers. If there are too many, this keeps those that are most likely to be hung.
    #[must_use]
    pub fn for_all(mut handlers: Vec<HandlerReport>) -> Self {
        handlers.sort_by_key(|handler| {
            let is_excused = handler.is_waiting || handler.busy_for.is_some_and(|left| left > 0);
            (is_excused, std::cmp::Reverse(handler.quiet_for))
        });
        handlers.truncate(limits::WORK_PER_STEP);

        Self {
            handlers,
            is_complete: true,
            ..Self::default()
        }
    }

    /// Reports that one handler has just made progress, and optionally that it has announced a long job.
    #[must_use]
    pub fn for_one(token: Token, busy_for: Option<u64>) -> Self {
        Self {
            progress: true,
            handlers: vec![HandlerReport {
                busy_for,
                ..HandlerReport::new(token, 0)
            }],
            ..Self::default()
        }
    }
}

impl Verb for Heartbeat {
    const NAME: &'static str = "agent/heartbeat";
    type Reply = Beat;

    fn validate(&self) -> Result<()> {
        for handler in &self.handlers {
            check::range("busy_for", handler.busy_for.unwrap_or(0), 0, limits::DURATION)?;
        }
        for tag in self.tags.iter().filter(|tag| *tag != ANY_TAG) {
            check::name("tag", tag)?;
        }
        check::range("tags", self.tags.len() as u64, 0, limits::CLAIM_TAGS as u64)?;
        check::range("runs", self.runs.len() as u64, 0, limits::CLAIM_TAGS as u64)?;
        check::range("handlers", self.handlers.len() as u64, 0, limits::WORK_PER_STEP as u64)
    }
}

/// What a heartbeat says about one handler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HandlerReport {
    /// The fencing token of its claim.
    pub token: Token,
    /// Milliseconds since it started or last made progress.
    pub quiet_for: u64,
    /// Milliseconds left in the job that it has announced. `None` changes nothing.
    pub busy_for: Option<u64>,
    /// Whether it's waiting, such as for a lock or an approval.
    pub is_waiting: bool,
    /// The step that it has been in for longest.
    pub step: Option<String>,
    /// For how many milliseconds.
    #[serde(default)]
    pub step_for: Option<u64>,
    /// The limiter that it has been waiting in for longest.
    pub limiter: Option<String>,
    /// For how many milliseconds.
    #[serde(default)]
    pub limited_for: u64,
}

impl HandlerReport {
    /// Reports on a handler that's neither busy nor waiting.
    #[must_use]
    pub fn new(token: Token, quiet_for: u64) -> Self {
        Self {
            token,
            quiet_for,
            busy_for: None,
            is_waiting: false,
            step: None,
            step_for: None,
            limiter: None,
            limited_for: 0,
        }
    }
}

/// What a heartbeat says about a session's workers as a whole.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerReport {
    /// Milliseconds since any handler started, ended or made progress.
    pub quiet_for: u64,
    /// Whether a worker has been told to stop, so that the process may be killed through no fault of its tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopping: bool,
}

/// The latest [`WorkerReport`], and when it arrived.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerPulse {
    pub(crate) at: LeaseMs,
    pub(crate) report: WorkerReport,
}

/// How a live worker was doing when it last said so.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerActivity {
    pub reported_at: WallMs,
    /// When any of its handlers last made progress, or when the last long job that one has announced ends.
    pub active_until: WallMs,
    pub has_handlers: bool,
}

/// What's stored about one handler.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandlerPulse {
    pub(crate) token: Token,
    pub(crate) progress: LeaseMs,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) busy_until: Option<LeaseMs>,
    pub(crate) is_waiting: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) step: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) step_since: Option<LeaseMs>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) limiter: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) limited_since: Option<LeaseMs>,
}

record! {
    /// The times of a session's last heartbeat and last progress, and what that heartbeat reported.
    ///
    /// It does no harm if a failover drops the report, because the next heartbeat restores it.
    /// `runs` is only set in a session's second pulse.
    PulseRecord {
        beat: LeaseMs, progress: LeaseMs;
        handlers: Vec<HandlerPulse>, worker: WorkerPulse, runs: Vec<TagRuns>
    }
}

impl Record for PulseRecord {
    const TABLE: Table = Table::Pulse;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

/// A task whose handler has stopped making progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HungTask {
    /// The task's short ID.
    pub key: String,
    /// Its title.
    pub title: String,
    /// When its handler started or last made progress.
    pub last_progress: WallMs,
    /// The step that its handler is in.
    pub step: Option<String>,
}

//! How the recent runs of each tag have ended.
//!
//! A worker keeps track of its own runs, and its heartbeats report them. When its session ends, the rules add its last
//! report to each tag's stored record. So a task's ending writes nothing extra, and a restart loses nothing.

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::time::{LeaseMs, WallMs};

/// How a run has ended.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RunEnding {
    Completed,
    /// It failed, and its task will be retried.
    Retried,
    /// It failed, and its task has become failed or dead.
    Failed,
    TimedOut,
    Snoozed,
    /// Its task was cancelled, or taken away from the worker.
    Cancelled,
    /// An ending that a later release has added.
    #[serde(other)]
    Other,
}

impl RunEnding {
    /// Returns whether the run has failed or timed out.
    #[must_use]
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Retried | Self::Failed | Self::TimedOut)
    }
}

/// A typed record can hold lists, but not objects.
type StoredRun = (WallMs, RunEnding, String, u64);

/// A run that has ended. The reason stays with its task, so that it's deleted with that.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredRun", into = "StoredRun")]
#[non_exhaustive]
pub struct EndedRun {
    pub at: WallMs,
    pub ending: RunEnding,
    /// The task's short ID.
    pub task: String,
    /// In milliseconds.
    pub took: u64,
}

impl From<StoredRun> for EndedRun {
    fn from((at, ending, task, took): StoredRun) -> Self {
        Self { at, ending, task, took }
    }
}

impl From<EndedRun> for StoredRun {
    fn from(run: EndedRun) -> Self {
        (run.at, run.ending, run.task, run.took)
    }
}

/// The recent runs of one tag, in one worker or in several. A run's times come from its worker's clock.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TagRuns {
    /// The tag, or [`ANY_TAG`](super::ANY_TAG) for a worker that names none.
    pub tag: String,
    /// The last few, oldest first.
    pub runs: Vec<EndedRun>,
    pub completed_at: Option<WallMs>,
    /// When a run last completed, saved a step, reached a wait or reported progress.
    pub advanced_at: Option<WallMs>,
    /// When the first run failed after that.
    pub failing_since: Option<WallMs>,

    /// When the worker made this report. Only a live worker's report has this and the next two.
    pub reported_at: Option<WallMs>,
    /// The short ID of the task that had been running for longest, and for how many milliseconds.
    pub running_task: Option<String>,
    pub running_for: Option<u64>,

    /// When its workers' last few crashes were noticed. Only the stored record has these.
    pub crashes: Vec<WallMs>,
    /// Those of the crashes that cut one of its runs short.
    pub run_crashes: Vec<WallMs>,
    /// The name of the last one to crash, why its session ended, and its last heartbeat.
    pub crashed_worker: String,
    pub crash_reason: String,
    pub(crate) crash_heartbeat: WallMs,
}

impl TagRuns {
    /// Records can only be listed by folder.
    pub(crate) const FOLDER: &str = "tag";

    pub(crate) fn record_name(tag: &str) -> String {
        format!("{}/{tag}", Self::FOLDER)
    }

    /// Returns when a record that's written now expires. It's rounded, because records are listed by their expiry.
    pub(crate) fn expiry(now: LeaseMs) -> LeaseMs {
        (now / limits::RUNS_PERIOD + 2) * limits::RUNS_PERIOD
    }

    /// Returns the key of the pulse that has a session's report. Its own pulse is rewritten by each of its requests.
    pub(crate) fn pulse_key(session: &str) -> String {
        format!("{session}/runs")
    }

    /// Adds the runs of another worker, without dropping any.
    pub fn merge(&mut self, other: &Self) {
        self.runs.extend(other.runs.iter().cloned());
        self.completed_at = self.completed_at.max(other.completed_at);
        self.advanced_at = self.advanced_at.max(other.advanced_at);

        let starts = [self.failing_since, other.failing_since].into_iter().flatten();
        self.failing_since = starts.filter(|since| Some(*since) >= self.advanced_at).min();
    }

    /// Drops all but the last few runs and crashes.
    pub fn trim(&mut self) {
        self.runs.drain(..self.runs.len().saturating_sub(limits::RECENT_RUNS));
        for crashes in [&mut self.crashes, &mut self.run_crashes] {
            crashes.drain(..crashes.len().saturating_sub(limits::RECENT_RUNS));
        }
    }
}

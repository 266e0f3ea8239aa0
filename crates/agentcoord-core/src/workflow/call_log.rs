//! A task's call log: what a replay needs besides the saved steps, such as the failures that the handler has caught.
//!
//! The entries are a blob that only the library reads. What the rules and the views need is in the record.

use serde::{Deserialize, Serialize};

use super::check_name;
use crate::error::Result;
use crate::ids::{Id, Token};
use crate::op::{Blob, Verb};
use crate::record::TaskRecord;
use crate::task::{TaskChanged, TaskStatus};
use crate::{check, limits};

/// The record of a task's call log. A task that has never needed one has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallLogRecord {
    /// The task's blob that holds the entries, or empty if there's none.
    pub blob: String,
    /// Grows with each write.
    pub revision: u64,
    /// How many attempts don't count, because the steps that failed in them have succeeded since.
    pub refunded_attempts: u32,
    /// The names of the calls whose failure ended the latest run.
    pub ended_by: Vec<String>,
    /// What `ended_by` was at the latest manual retry.
    pub reopened: Vec<String>,
    /// The names of the latest steps whose failures are saved.
    pub failed_steps: Vec<String>,
    /// The handler's likely mistakes, and how to fix them.
    pub warnings: Vec<String>,
    /// What to know before retrying the task, given how its latest run ended, or empty if there's nothing.
    pub advice: String,
    /// Whether a step has emitted anything. If the task's stream is empty all the same, it has been lost.
    pub has_stream: bool,
    /// The step that has reacted to the denial or the error that ended the latest run, and so may have undone another.
    pub reaction: Option<String>,
    /// Whether there was such a step, although its name wasn't recorded.
    pub(crate) has_unnamed_reaction: bool,
    /// The call that a replay has refused, if that ended the latest run.
    pub refused_call: Option<String>,
    /// What `refused_call` was at the latest manual retry.
    pub(crate) continued_call: Option<String>,
    /// Whether that retry was made with `--resume`.
    pub(crate) is_resumed: bool,
    // The members of a `FailureSite`, and the number of the failed attempt that it belongs to.
    pub(crate) failure_number: u32,
    pub(crate) failure_step: Option<String>,
    pub(crate) failure_location: Option<String>,
    pub(crate) is_rejected: bool,
}

/// Where in its handler an attempt failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailureSite {
    /// The step or wait that the error came from.
    pub step: Option<String>,
    /// The file and line, as in `billing.py:42`. Only Python handlers have one.
    pub location: Option<String>,
    /// Whether the cause was a person's rejection of the task's request.
    pub is_rejected: bool,
}

/// Where a task has stopped, which is what a manual retry repeats.
pub(crate) struct Stop<'a> {
    ended_by: &'a [String],
    refused_call: Option<&'a str>,
}

impl Stop<'_> {
    /// Returns whether a retry repeats a saved call. Mirrors `is_repeated` in `lua/retries.lua`.
    pub(crate) fn includes(&self, name: &str, is_finished: bool, is_last: bool) -> bool {
        match (self.ended_by, self.refused_call) {
            // Only the code was wrong, so every other wait stands.
            ([], Some(refused)) => !is_finished && name == refused,
            ([], None) => !is_finished || is_last,
            (calls, _) => !is_finished || calls.iter().any(|call| call == name),
        }
    }
}

impl CallLogRecord {
    /// Returns where the latest run has stopped.
    pub(crate) fn stop(&self) -> Stop<'_> {
        Stop {
            ended_by: &self.ended_by,
            refused_call: self.refused_call.as_deref(),
        }
    }

    /// Returns where the task had stopped at the latest manual retry.
    pub(crate) fn retried_stop(&self) -> Stop<'_> {
        Stop {
            ended_by: &self.reopened,
            refused_call: self.continued_call.as_deref(),
        }
    }

    /// Returns the refused call that a person has accepted, by retrying the task with `--resume`.
    #[must_use]
    pub fn accepted_call(&self) -> Option<&str> {
        if self.is_resumed {
            self.continued_call.as_deref()
        } else {
            None
        }
    }

    /// Returns what's known about where a task got its current error.
    #[must_use]
    pub fn failure_site(&self, task: &TaskRecord) -> FailureSite {
        let has_failed = task.error.is_some() && !matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled);
        if !has_failed || task.failed_attempts != Some(self.failure_number) {
            return FailureSite::default();
        }
        FailureSite {
            step: self.failure_step.clone(),
            location: self.failure_location.clone(),
            is_rejected: self.is_rejected,
        }
    }

    /// Records where the current attempt at a claimed task is about to fail.
    pub fn set_failure_site(&mut self, task: &TaskRecord, site: FailureSite) {
        self.failure_number = task.failed_attempts.unwrap_or(0) + 1;
        self.failure_step = site.step;
        self.failure_location = site.location;
        self.is_rejected = site.is_rejected;
    }

    /// Returns the warnings, followed by any advice.
    #[must_use]
    pub fn warnings_and_advice(&self) -> Vec<String> {
        self.warnings
            .iter()
            .chain([&self.advice])
            .filter(|text| !text.is_empty())
            .cloned()
            .collect()
    }

    /// Like [`CallLogRecord::warnings_and_advice`], with one more if the task has completed with unread messages.
    ///
    /// No handler could store that one, because a message can arrive just after it has returned.
    #[doc(hidden)]
    #[must_use]
    pub fn list_warnings(&self, task: &TaskRecord, unread_messages: usize) -> Vec<String> {
        let mut warnings = self.warnings_and_advice();
        if task.status == TaskStatus::Completed && unread_messages > 0 {
            warnings.push(format!(
                "it completed without receiving {unread_messages} of its messages; send them to a new task if they \
                 still matter"
            ));
        }
        warnings
    }

    /// Returns how many attempts count towards the task's limit and its backoff, including this one.
    #[must_use]
    pub fn counted_attempts(&self, attempt: u32) -> u32 {
        attempt.saturating_sub(self.refunded_attempts).max(1)
    }
}

/// Replaces the call log of a claimed task.
///
/// # Behavior
/// - `only_the_claimer_replaces_the_call_log`, and never with an earlier revision.
/// - `refunded_attempts_do_not_count`, until the task is retried by hand.
/// - `a_retry_reopens_the_call_that_ended_the_task`.
/// - `the_call_log_is_deleted_with_the_steps`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SaveCallLog {
    /// The task's full ID.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// The new record.
    pub log: CallLogRecord,
    /// The entries, which are stored as the record's blob.
    #[serde(skip)]
    pub entries: Option<String>,
}

impl SaveCallLog {
    /// Creates the request, with a new name for the blob.
    #[must_use]
    pub fn new(id: Id, token: Token, mut log: CallLogRecord, entries: String) -> Self {
        log.blob = Id::random().to_string();
        Self {
            id,
            token,
            log,
            entries: Some(entries),
        }
    }
}

impl Verb for SaveCallLog {
    const NAME: &'static str = "workflow/log";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        check::name("blob", &self.log.blob)?;
        check::range(
            "warnings",
            self.log.warnings.len() as u64,
            0,
            limits::TASK_WARNINGS as u64,
        )?;
        check::result(self.entries.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::from_text_fields("task", &self.id, [(self.log.blob.as_str(), &self.entries)])
    }
}

/// Retries a waiting, parked, failed, cancelled or dead task from one of its calls.
///
/// # Behavior
/// - `redo_only_forgets_and_cancels_the_later_calls`, and reopens none of the earlier ones.
/// - `redo_remembers_that_the_task_has_a_stream`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RedoStep {
    /// The task's full ID.
    pub id: Id,
    /// The name of the call to start from.
    pub name: String,
    /// The names of the steps that were saved before it. Any other is forgotten, even one that the sender hasn't seen.
    pub keep: Vec<String>,
    /// Names the blob for `entries`.
    pub blob: Id,
    /// The entries of the call log that came before the call.
    #[serde(skip)]
    pub entries: Option<String>,
}

impl RedoStep {
    /// Creates the request.
    #[must_use]
    pub fn new(id: Id, name: String, keep: Vec<String>, entries: String) -> Self {
        Self {
            id,
            name,
            keep,
            blob: Id::random(),
            entries: Some(entries),
        }
    }
}

impl Verb for RedoStep {
    const NAME: &'static str = "workflow/redo";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        check_name(&self.name)?;
        check::names("keep", &self.keep, limits::SAVED_STEPS)?;
        check::result(self.entries.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::from_text_fields("task", &self.id, [(self.blob.as_str(), &self.entries)])
    }
}

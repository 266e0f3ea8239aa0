//! Messages to a task.
//!
//! They're numbered from 1, and reading one doesn't change it. A task's saved steps say which it has read, so a crash
//! can't separate taking a message from saving it, and a task that forgets its steps gets its messages again.
//!
//! The value of a wait for a message is a list with the message, or an empty one after a timeout.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::record::{SavedStep, StepKind};
use crate::error::Result;
use crate::ids::Id;
use crate::op::{Blob, Verb};
use crate::table::{Entry, Record, Table, index, record};
use crate::time::{LeaseMs, WallMs};
use crate::{check, limits};

/// Sends a message to an unfinished task.
///
/// # Behavior
/// - `a_message_ends_only_the_wait_for_it`, whether it arrives before or during that wait.
/// - `a_repeated_key_sends_nothing`, even after the task has finished.
/// - `a_message_keeps_its_senders_trace_context`
/// - `a_finished_or_full_task_refuses_messages`, and they're pruned with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SendToTask {
    /// The task's full ID.
    pub id: Id,
    /// The idempotency key, which only has to be unique within the task.
    pub key: Option<String>,
    /// Names the message's blob.
    pub blob: Id,
    /// The headers that identify the sender's span, as a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<String>,
    /// The message, as JSON.
    #[serde(skip)]
    pub message: Option<String>,
}

impl SendToTask {
    /// Creates the request.
    #[must_use]
    pub fn new(id: Id, message: String, key: Option<String>) -> Self {
        Self {
            id,
            key,
            blob: Id::random(),
            trace_context: None,
            message: Some(message),
        }
    }
}

impl Verb for SendToTask {
    const NAME: &'static str = "workflow/send";
    type Reply = Sent;

    fn validate(&self) -> Result<()> {
        check::nonblank_text_opt("key", self.key.as_deref(), limits::KEY_BYTES)?;
        check::nonblank_text_opt("trace_context", self.trace_context.as_deref(), limits::NOTE_BYTES)?;
        check::json("message", self.message.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::from_text_fields("task", &self.id, [(self.blob.as_str(), &self.message)])
    }
}

/// The outcome of a [`SendToTask`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Sent {
    /// The task's short ID.
    pub key: String,
    /// Whether the key had been used before, so that nothing was sent.
    pub duplicate: bool,
}

/// A message that a task has been sent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskMessage {
    /// Its content, as JSON.
    pub json: String,
    /// The agent or person that sent it.
    pub by: String,
    /// When it was sent.
    pub at: WallMs,
    /// The same time on the [lease clock](crate::time).
    pub arrived: LeaseMs,
    /// See [`SendToTask::trace_context`].
    pub trace_context: Option<String>,
}

record! {
    /// A message to a task. `blob` names its content, and `key` is its idempotency key. See [`TaskMessage`] for the rest.
    LetterRecord { blob: String, by: String, at: WallMs, arrived: LeaseMs; key: String, trace_context: String }
}

impl Record for LetterRecord {
    const TABLE: Table = Table::Letter;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        if let Some(idempotency_key) = &self.key {
            let (task, _) = key.split_once('/').unwrap_or_default();
            out.push(index::letter(task, idempotency_key, key));
        }
    }
}

pub(crate) fn letter_name(task: &Id, number: u32) -> String {
    format!("{task}/{number}")
}

impl SavedStep {
    /// Returns the message that it has received, as JSON.
    #[must_use]
    pub fn message(&self) -> Option<&str> {
        let StepKind::Receive { .. } = self.kind else {
            return None;
        };
        self.value
            .as_deref()?
            .strip_prefix('[')?
            .strip_suffix(']')
            .filter(|json| !json.is_empty())
    }

    /// Returns the numbers of the messages that a task with these steps has read.
    #[must_use]
    pub fn list_read_messages(steps: &[Self]) -> HashSet<u32> {
        let received = steps.iter().filter(|step| step.message().is_some());
        let numbers = received.filter_map(|step| match step.kind {
            StepKind::Receive { number } => Some(number),
            _ => None,
        });
        numbers.collect()
    }
}

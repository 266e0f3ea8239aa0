//! Messages to a task.
//!
//! They're numbered from 1. The transaction that saves a wait with its message also marks that as read, and the one
//! that forgets or withdraws the wait marks it as unread again.
//!
//! The value of a wait for a message is a list with the message, or an empty one after a timeout.

use serde::{Deserialize, Serialize};

use super::record::{SavedStep, StepKind, StoredKind};
use super::{Arrival, Subject};
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::op::{Blob, Verb};
use crate::table::{Entry, Record, Table, index, record};
use crate::task::{CreateTasks, NewTask};
use crate::time::{LeaseMs, WallMs};
use crate::{check, limits};

/// Checks a message's topic.
#[doc(hidden)]
pub fn check_topic(topic: Option<&str>) -> Result<()> {
    topic.map_or(Ok(()), |topic| check::name("topic", topic))
}

/// Sends a message to an unfinished task, or to the one that has a key. In that case, it creates one if need be.
///
/// # Behavior
/// - `a_message_ends_only_the_wait_for_it`, whether it arrives before or during that wait.
/// - `a_repeated_key_sends_nothing`, even after the task has finished.
/// - `a_message_keeps_its_senders_trace_context`
/// - `a_finished_or_full_task_refuses_messages`, and they're pruned with it.
/// - `a_message_only_ends_a_wait_on_its_topic`.
/// - `sending_to_a_key_finds_or_starts_its_task`.
/// - `a_chat_passes_its_unread_messages_on`; `a_chat_that_cannot_pass_its_messages_on_is_listed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SendToTask {
    /// The recipient's full ID. When sending to a key, it's the ID to give a new task.
    pub id: Id,
    /// The idempotency key, which only has to be unique within the task, or among the tasks with its key.
    pub key: Option<String>,
    /// Names the message's blob.
    pub blob: Id,
    /// The headers that identify the sender's span, as a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<String>,
    /// Only a wait on the same topic receives it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The task to create, unless an unfinished one has its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) start: Option<Box<CreateTasks>>,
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
            topic: None,
            start: None,
            message: Some(message),
        }
    }

    /// Creates the request for whichever task has the key of `task`.
    #[must_use]
    pub fn to_key(task: NewTask, message: String, key: Option<String>) -> Self {
        let start = CreateTasks::new(vec![task]);
        let request = Self::new(start.tasks[0].id.clone(), message, key);
        Self {
            start: Some(Box::new(start)),
            ..request
        }
    }
}

impl Verb for SendToTask {
    const NAME: &'static str = "workflow/send";
    type Reply = Sent;

    fn validate(&self) -> Result<()> {
        check::nonblank_text_opt("key", self.key.as_deref(), limits::KEY_BYTES)?;
        check::nonblank_text_opt("trace_context", self.trace_context.as_deref(), limits::NOTE_BYTES)?;
        check_topic(self.topic.as_deref())?;
        if let Some(start) = &self.start {
            if start.tasks.iter().any(|task| task.key.is_none()) {
                return Err(Error::missing("key", "the key that finds the task, such as `chat/42`"));
            }
            start.validate()?;
        }
        check::json("message", self.message.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        let mut blobs = Blob::from_text_fields("task", &self.id, [(self.blob.as_str(), &self.message)]);
        blobs.extend(self.start.iter().flat_map(|start| start.blobs()));
        blobs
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
    /// See [`SendToTask::topic`].
    pub topic: Option<String>,
}

record! {
    /// A message to a task. See [`TaskMessage`] for the fields that it shares.
    LetterRecord {
        /// Names its content, together with `owner`.
        blob: String,
        /// The ID that its content is stored under. That isn't its task's if it was sent to a key or passed on.
        owner: Id,
        by: String,
        at: WallMs,
        arrived: LeaseMs,
        /// Its position among everything that has arrived.
        seq: u64;
        is_read: bool,
        /// Its idempotency key.
        key: String,
        trace_context: String,
        topic: String,
        /// The key of its task, if that's a chat.
        chat: String
    }
}

impl LetterRecord {
    pub(crate) fn blob_name(&self) -> String {
        Blob::name("task", &self.owner, &self.blob)
    }
}

impl Record for LetterRecord {
    const TABLE: Table = Table::Letter;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        let (task, number) = key.split_once('/').unwrap_or_default();
        if let Some(idempotency_key) = &self.key {
            let scope = self.chat.as_deref().map_or_else(|| task.to_owned(), chat_scope);
            out.push(index::letter(&scope, idempotency_key, key));
        }
        if self.is_read.is_none() {
            let arrival = Arrival {
                subject: Subject::new(StoredKind::Receive, self.topic.as_deref().unwrap_or_default()),
                number: number.parse().unwrap_or_default(),
                lease: self.arrived,
                wall: self.at,
            };
            out.push(arrival.to_entry(task, self.seq, key));
        }
    }
}

/// Returns what the idempotency keys of a chat's messages are unique in, which spans all the tasks with its key.
pub(crate) fn chat_scope(key: &str) -> String {
    format!("key:{key}")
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
}

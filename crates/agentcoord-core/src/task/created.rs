//! The reply to a request that creates tasks.

use serde::{Deserialize, Serialize};

/// The outcome of a [`CreateTasks`](super::CreateTasks), with one item per task, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    /// The tasks.
    pub items: Vec<CreatedTask>,
}

/// One created task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedTask {
    /// Its short ID.
    pub key: String,
    /// Whether the idempotency key matched an existing task, in which case `key` refers to that task.
    pub duplicate: bool,
}

impl CreatedTask {
    /// Returns the task's short ID, which is the `key` field.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.key
    }
}

/// Lets you pass a created task wherever an ID is expected.
impl AsRef<str> for CreatedTask {
    fn as_ref(&self) -> &str {
        &self.key
    }
}

impl From<&CreatedTask> for String {
    fn from(task: &CreatedTask) -> Self {
        task.key.clone()
    }
}

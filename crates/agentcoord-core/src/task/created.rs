//! The reply to a request that creates tasks.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use super::Untyped;

/// The outcome of a [`CreateTasks`](super::CreateTasks), with one item per task, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    /// The tasks.
    pub items: Vec<CreatedTask>,
}

/// One created task. Waiting for it gives an outcome whose result is an `R`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct CreatedTask<R = Untyped> {
    /// Its short ID.
    pub key: String,
    /// Whether the idempotency key matched an existing task, in which case `key` refers to that task.
    pub duplicate: bool,
    #[serde(skip)]
    result: PhantomData<fn() -> R>,
}

impl<R> CreatedTask<R> {
    #[doc(hidden)]
    #[must_use]
    pub fn new(key: String, duplicate: bool) -> Self {
        let result = PhantomData;
        Self { key, duplicate, result }
    }

    /// Returns the task's short ID, which is the `key` field.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.key
    }
}

/// Lets you pass a created task wherever an ID is expected.
impl<R> AsRef<str> for CreatedTask<R> {
    fn as_ref(&self) -> &str {
        &self.key
    }
}

impl<R> From<&CreatedTask<R>> for String {
    fn from(task: &CreatedTask<R>) -> Self {
        task.key.clone()
    }
}

//! Carries the type of a task's result from its definition to its outcome.

use std::marker::PhantomData;

use super::{CreatedTask, NewTask, Untyped};

/// A task to wait for: either its ID as a string, or a [`CreatedTask`], which also knows the type of its result.
#[diagnostic::on_unimplemented(note = "pass the task's ID as a `&str`")]
pub trait TaskId: AsRef<str> {
    /// The type of the task's result.
    type Result;
}

impl TaskId for str {
    type Result = Untyped;
}

impl TaskId for String {
    type Result = Untyped;
}

impl<R> TaskId for CreatedTask<R> {
    type Result = R;
}

impl<T: TaskId + ?Sized> TaskId for &T {
    type Result = T::Result;
}

impl<R> NewTask<R> {
    /// Forgets the type of the task's result, so that it can be in one list with tasks of other types.
    #[must_use]
    pub fn untyped(self) -> NewTask {
        self.cast()
    }

    /// Changes the type of the task's result.
    #[doc(hidden)]
    #[must_use]
    pub fn cast<T>(self) -> NewTask<T> {
        NewTask {
            id: self.id,
            title: self.title,
            priority: self.priority,
            tags: self.tags,
            requires: self.requires,
            max_attempts: self.max_attempts,
            lease: self.lease,
            backoff: self.backoff,
            not_before: self.not_before,
            delay: self.delay,
            depends_on: self.depends_on,
            touches: self.touches,
            issue: self.issue,
            key: self.key,
            digest: self.digest,
            has_description: self.has_description,
            input_size: self.input_size,
            input_id: self.input_id,
            description: self.description,
            payload: self.payload,
            arguments: self.arguments,
            options: self.options,
            result: PhantomData,
        }
    }
}

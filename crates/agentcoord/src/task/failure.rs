//! The outcome of an attempt at a task, which is either a result or a failure.

use std::any::Any;
use std::fmt::Display;
use std::time::Duration;

use agentcoord_core::{Result, json, limits};
use serde::Serialize;

/// The outcome of an attempt, which is either an optional JSON result or a failure.
pub(crate) type Outcome = Result<Option<String>, Failure>;

/// What happens to a task after an unsuccessful attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    Retry,
    Fatal,
    PutBack,
    Snooze(Duration),
}

/// Why an attempt at a task didn't succeed, and what should happen to the task next.
///
/// The `?` operator converts any error into a retryable failure. To make that possible, this type doesn't implement
/// `Error` itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    reason: String,
    policy: RetryPolicy,
}

impl Failure {
    fn new(reason: impl Display, policy: RetryPolicy) -> Self {
        Self {
            reason: line(&reason.to_string()),
            policy,
        }
    }

    /// Creates a retryable failure. The task will be retried if it has attempts left.
    pub fn retry(reason: impl Display) -> Self {
        Self::new(reason, RetryPolicy::Retry)
    }

    /// Creates a permanent failure, for when retrying wouldn't help.
    pub fn fatal(reason: impl Display) -> Self {
        Self::new(reason, RetryPolicy::Fatal)
    }

    /// Creates a failure that returns the task to its place in the queue, without counting the attempt. Use it when the
    /// task isn't at fault. The reason is logged, but isn't stored with the task.
    ///
    /// The same worker may claim the task again.
    pub fn put_back(reason: impl Display) -> Self {
        Self::new(reason, RetryPolicy::PutBack)
    }

    /// Creates a failure that returns the task to the queue after `delay`, without counting the attempt. Use it when
    /// the task isn't at fault and an immediate retry wouldn't help, as with a rate limit or an outage.
    ///
    /// See [`Task::snooze`](crate::Task::snooze) for the details.
    pub fn snooze(delay: Duration, reason: impl Display) -> Self {
        Self::new(reason, RetryPolicy::Snooze(delay))
    }

    pub(crate) fn panicked(panic: &(dyn Any + Send)) -> Self {
        let said = panic
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        Self::retry(format!("panicked: {}", said.unwrap_or("no message")))
    }

    pub(crate) fn policy(&self) -> RetryPolicy {
        self.policy
    }

    /// Returns the reason, cleaned up and truncated so that it can be stored with the task.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

impl<E: std::error::Error> From<E> for Failure {
    fn from(error: E) -> Self {
        let mut reason = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let text = cause.to_string();
            // Many errors repeat their cause in their own text.
            if !reason.contains(&text) {
                reason = format!("{reason}: {text}");
            }
            source = cause.source();
        }
        Self::retry(reason)
    }
}

/// Encodes a result as JSON text. `null` counts as no result.
///
/// # Errors
/// `Invalid` if the value can't be represented as JSON.
pub(crate) fn as_json(value: &impl Serialize) -> Result<Option<String>> {
    let text = json::encode("result", value)?;
    Ok((text != "null").then_some(text))
}

/// Turns text into a valid failure reason, which can't be empty or too long.
fn line(text: &str) -> String {
    let clean = text.replace('\0', " ");
    let clean = clean.trim();
    if clean.is_empty() {
        return "no reason was given".to_owned();
    }
    let end = (0..=clean.len().min(limits::NOTE_BYTES))
        .rev()
        .find(|at| clean.is_char_boundary(*at));
    clean[..end.unwrap_or(0)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_becomes_a_reason_that_a_record_accepts() {
        assert_eq!(Failure::retry(" \0 ").reason(), "no reason was given");
        assert_eq!(Failure::fatal("a\0b\n").reason(), "a b");
        let long = "é".repeat(limits::NOTE_BYTES);
        let reason = Failure::retry(&long).reason().len();
        assert!(reason <= limits::NOTE_BYTES && reason > limits::NOTE_BYTES - 2);
    }

    #[test]
    fn error_becomes_a_failure_with_its_causes() {
        let cause = std::io::Error::other("disk on fire");
        let error = agentcoord_core::Error::backend("the file", cause);
        let failure = Failure::from(error);
        assert!(failure.reason().ends_with("disk on fire"), "{}", failure.reason());
        assert_eq!(failure.policy, RetryPolicy::Retry);
    }
}

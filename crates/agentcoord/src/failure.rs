//! The outcome of an attempt at a task, which is either a result or a failure.

use std::any::Any;
use std::error::Error;
use std::fmt::{self, Display};
use std::time::Duration;

use agentcoord_core::error::IncompleteTask;
use agentcoord_core::redact::Credentials;
use agentcoord_core::workflow::Suspension;
use agentcoord_core::{Result, json, limits};
use agentcoord_util::environment::Environment;
use serde::Serialize;

/// The outcome of an attempt, which is either an optional JSON result or a failure.
pub(crate) type Outcome = Result<Option<String>, Failure>;

/// Ends a reason that was too long to store.
const TRUNCATION_MARKER: &str = " [truncated]";

/// Starts the reason of a failure that was a panic.
pub(crate) const PANIC_PREFIX: &str = "panicked: ";

/// Stands for the ID of the last call whose message didn't fit its type, which a Rust error can't carry.
pub(crate) const LATEST_MISFIT: &str = "misfit";

/// What happens to a task after an unsuccessful attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    Retry,
    Fatal,
    PutBack,
    Snooze(Duration),
    Wait(Box<Suspension>),
}

/// Why an attempt at a task didn't succeed, and what should happen to the task next.
///
/// The `?` operator converts an error into a retryable failure whose reason includes the error's causes. That works for
/// any error that's `Send` and `Sync`, including `anyhow::Error` and `Box<dyn Error + Send + Sync>`, which is why this
/// type doesn't implement `Error` itself. For any other error, use `.map_err(Failure::retry)`.
///
/// In the other direction, `?` and `bail!` put a failure into an `anyhow::Error`, where it stays fatal or a snooze:
///
/// ```
/// use agentcoord::Failure;
///
/// fn parse_amount(text: &str) -> anyhow::Result<u32> {
///     Ok(text.parse().map_err(Failure::fatal)?)
/// }
///
/// let failure = Failure::from(parse_amount("lots").unwrap_err().context("bad order"));
/// assert_eq!(failure, Failure::fatal("bad order: invalid digit found in string"));
/// ```
#[derive(Clone, Debug, Eq)]
pub struct Failure {
    reason: String,
    policy: RetryPolicy,
    // Boxed, or clippy would warn programs that this error is too large to return.
    source: Box<Source>,
}

/// Where a failure comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Source {
    /// The IDs of the failed calls, denied approvals and failed subtasks.
    causes: Vec<String>,
    location: Option<String>,
    /// The call that a replay has refused.
    refused_call: Option<String>,
    min_delay: Option<Duration>,
}

impl PartialEq for Failure {
    fn eq(&self, other: &Self) -> bool {
        self.reason == other.reason && self.policy == other.policy
    }
}

impl Failure {
    fn new(reason: impl Display, policy: RetryPolicy) -> Self {
        // The alternate form is how `anyhow` and its relatives include their causes.
        let mut text = format!("{reason:#}");
        // A wait is routine, and its text is our own.
        if !matches!(policy, RetryPolicy::Wait(_)) {
            text = redact_error(&text);
        }

        Self {
            reason: sanitize_reason(&text),
            policy,
            source: Box::default(),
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

    /// Creates the permanent failure with which a replay refuses a call. It says nothing about the task's work, so it
    /// never starts a cleanup.
    #[doc(hidden)]
    pub fn refusal(call: &str, reason: impl Display) -> Self {
        let mut failure = Self::fatal(reason);
        failure.source.refused_call = Some(call.to_owned());
        failure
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

    /// Says that this failure comes from the error of a step or a wait, so that a retry repeats that call.
    ///
    /// `?` does this for you. You only need it if you replace the error, and have saved another step since, as in
    /// `Failure::snooze(delay, "rate limited").caused_by(error)`. Call it with each of a batch's errors to repeat them
    /// all in one retry.
    #[must_use]
    pub fn caused_by(mut self, error: impl Into<Self>) -> Self {
        self.source.causes.extend(error.into().source.causes);
        self
    }

    /// Sets the shortest delay before the step or the task is retried, as a `Retry-After` header asks.
    #[must_use]
    pub fn retry_after(self, delay: Duration) -> Self {
        self.with_min_delay(Some(delay.min(Duration::from_millis(limits::DURATION))))
    }

    pub(crate) fn with_min_delay(mut self, delay: Option<Duration>) -> Self {
        self.source.min_delay = delay;
        self
    }

    pub(crate) fn min_delay(&self) -> Option<Duration> {
        self.source.min_delay
    }

    /// Makes it permanent, and changes its reason.
    pub(crate) fn into_fatal(self, reason: impl Display) -> Self {
        Self {
            source: self.source,
            ..Self::fatal(reason)
        }
    }

    /// Like [`Failure::caused_by`], given the IDs of the calls, approvals or subtasks.
    #[doc(hidden)]
    #[must_use]
    pub fn with_cause_ids(mut self, causes: Vec<String>) -> Self {
        self.source.causes = causes;
        self
    }

    /// Sets the file and line that the error comes from.
    #[doc(hidden)]
    #[must_use]
    pub fn with_location(mut self, location: Option<String>) -> Self {
        self.source.location = location;
        self
    }

    pub(crate) fn location(&self) -> Option<&str> {
        self.source.location.as_deref()
    }

    pub(crate) fn refused_call(&self) -> Option<&str> {
        self.source.refused_call.as_deref()
    }

    pub(crate) fn causes(&self) -> &[String] {
        &self.source.causes
    }

    pub(crate) fn wait(suspension: Suspension) -> Self {
        let reason = format!("the task is {}", suspension.wait);
        Self::new(reason, RetryPolicy::Wait(Box::new(suspension)))
    }

    pub(crate) fn with_causes(error: &dyn Error) -> Self {
        let mut reason = error.to_string();
        let mut policy = RetryPolicy::Retry;
        let mut causes = Vec::new();
        let mut min_delay = None;
        let mut source = error.source();

        while let Some(cause) = source {
            if let Some(PolicyNote(failure)) = cause.downcast_ref() {
                let wrapped = Self::new(reason, failure.policy.clone()).with_min_delay(failure.min_delay());
                return wrapped.with_cause_ids(failure.source.causes.clone());
            }
            if cause.is::<MisfitMessage>() {
                causes.push(LATEST_MISFIT.to_owned());
                break;
            }

            let text = cause.to_string();
            // Many errors repeat their cause in their own text.
            if !reason.contains(&text) {
                reason = format!("{reason}: {text}");
            }
            if let Some(FailureCause(failure)) = cause.downcast_ref() {
                policy = failure.policy.clone();
                causes.clone_from(&failure.source.causes);
                min_delay = failure.min_delay();
            }
            if let Some(IncompleteTask(id)) = cause.downcast_ref() {
                causes.push(id.clone());
            }
            source = cause.source();
        }

        Self::new(reason, policy)
            .with_cause_ids(causes)
            .with_min_delay(min_delay)
    }

    pub(crate) fn from_panic(panic: &(dyn Any + Send)) -> Self {
        let message = panic
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        Self::retry(format!("{PANIC_PREFIX}{}", message.unwrap_or("no message")))
    }

    /// Returns whether this is a [`Failure::retry`].
    #[doc(hidden)]
    #[must_use]
    pub fn is_retry(&self) -> bool {
        self.policy == RetryPolicy::Retry
    }

    pub(crate) fn is_fatal(&self) -> bool {
        self.policy == RetryPolicy::Fatal
    }

    pub(crate) fn policy(&self) -> &RetryPolicy {
        &self.policy
    }

    /// Returns the reason, without credentials, and truncated so that it can be stored with the task.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::with_causes(&*error.into())
    }
}

impl From<Failure> for anyhow::Error {
    fn from(failure: Failure) -> Self {
        if failure.is_retry() && failure.causes().is_empty() && failure.min_delay().is_none() {
            return Self::msg(failure);
        }
        // Once an `anyhow::Error` has been boxed, only its sources can be downcast.
        Self::new(PolicyNote(failure.clone())).context(failure)
    }
}

/// Carries a failure's retry policy at the end of an `anyhow::Error`'s chain, which already has its reason.
#[derive(Debug, thiserror::Error)]
#[error("{}", match .0.policy {
    RetryPolicy::Retry => "this can be retried",
    RetryPolicy::Fatal => "this won't be retried",
    RetryPolicy::PutBack | RetryPolicy::Snooze(_) | RetryPolicy::Wait(_) => "this will run again later",
})]
struct PolicyNote(Failure);

/// Ends the chain of the error for a message that doesn't fit its type.
#[derive(Debug, thiserror::Error)]
#[error("another attempt would get the same message")]
pub(crate) struct MisfitMessage;

/// A [`Failure`] as the source of an error. When that error becomes a failure again, it gets this one's retry policy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct FailureCause(pub(crate) Failure);

/// Encodes a result as JSON text. `null` counts as no result.
///
/// # Errors
/// `Invalid` if the value can't be represented as JSON.
pub(crate) fn encode_result(value: &impl Serialize) -> Result<Option<String>> {
    let text = json::encode("result", value)?;
    Ok((text != "null").then_some(text))
}

/// Returns the credentials in this process's environment.
#[must_use]
pub fn find_credentials() -> Credentials {
    let mut credentials = Credentials::default();
    for (name, value) in Environment::process().variables() {
        credentials.add_variable(&name.to_string_lossy(), &value.to_string_lossy());
    }
    credentials
}

/// Removes credentials from an error's text. Every client does this before it stores the text with a task.
#[must_use]
pub fn redact_error(text: &str) -> String {
    find_credentials().redact(text).to_string()
}

/// Turns text into a valid failure reason, which can't be empty or too long.
fn sanitize_reason(text: &str) -> String {
    let clean = text.replace('\0', " ");
    let clean = clean.trim();
    if clean.is_empty() {
        return "no reason was given".to_owned();
    }
    if clean.len() <= limits::NOTE_BYTES {
        return clean.to_owned();
    }

    let end = (0..=limits::NOTE_BYTES - TRUNCATION_MARKER.len()).rfind(|at| clean.is_char_boundary(*at));
    format!("{}{TRUNCATION_MARKER}", &clean[..end.unwrap_or(0)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_becomes_a_valid_reason() {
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

//! Failing and retrying tasks.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use super::backoff::MAX_CHANCE;
use crate::error::Result;
use crate::ids::{Id, IdPrefix, Token};
use crate::op::Verb;
use crate::{check, limits};

/// Reports that an attempt failed.
///
/// # Behavior
/// - `failed_task_is_retried_until_attempts_are_used_up`, with a longer delay each time.
/// - `every_attempts_reason_is_kept`.
/// - `a_refusal_parks_the_task_instead_of_cleaning_up`; `a_refused_subtask_is_parked_to_spare_its_parent`.
/// - `a_parked_task_keeps_its_turn_and_its_key`.
/// - `a_retry_waits_for_as_long_as_its_failure_asks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailTask {
    /// The task's short ID.
    pub key: String,
    /// The claim's token.
    pub token: Token,
    /// Why the attempt failed.
    pub reason: String,
    /// Whether the task is worth retrying.
    pub retry: bool,
    /// A random number from 0 to 1,000 that determines the jitter of the retry delay. [`FailTask::new`] picks it,
    /// because the rules can't generate random numbers.
    pub chance: u32,
    /// The audit entry to write if the task won't be retried.
    pub audit: String,
    /// Whether a replay has refused a call. If failing would start a cleanup, the task is then *parked* instead: it stays
    /// blocked until a person retries or cancels it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refusal: bool,
    /// The shortest delay before a retry, in milliseconds, whatever the backoff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_delay: Option<u64>,
}

impl FailTask {
    /// Creates a failure report. `audit` is the audit entry to write if the task won't be retried.
    #[must_use]
    pub fn new(key: String, token: Token, reason: String, retry: bool, audit: String) -> Self {
        Self {
            key,
            token,
            reason,
            retry,
            chance: pick_chance(),
            audit,
            is_refusal: false,
            min_delay: None,
        }
    }
}

/// Picks a random number from 0 to [`MAX_CHANCE`], inclusive.
fn pick_chance() -> u32 {
    // An ID starts with eight random hex digits, so we don't need another source of randomness. They always parse.
    let id = Id::random();
    let random = u32::from_str_radix(&id.as_str()[..8], 16).unwrap_or_default();
    random % (MAX_CHANCE + 1)
}

impl Verb for FailTask {
    const NAME: &'static str = "task/fail";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::nonblank_text("reason", &self.reason, limits::NOTE_BYTES)?;
        check::range("chance", self.chance.into(), 0, MAX_CHANCE.into())?;
        check::range("min_delay", self.min_delay.unwrap_or(0), 0, limits::DURATION)?;
        check::nonblank_text("audit", &self.audit, limits::BLOB_BYTES)
    }
}

/// Retries a failed, cancelled, dead or parked task by returning it to the queue with a fresh set of attempts.
///
/// It can also be used on a blocked task, which then stops waiting for any dependency that finished without completing
/// and has since been deleted. Such a dependency can never be retried, so it would block the task forever. This only
/// happens with data from earlier releases, which could delete a task while others were waiting for it.
///
/// # Behavior
/// - `redrive_resets_the_crash_count`.
/// - `a_plain_retry_never_follows_a_cleanup`; `a_plain_retry_never_follows_a_reaction`.
/// - `a_retry_never_revives_a_subtask_that_was_undone`; `a_subtask_is_not_retried_after_its_parents_cleanup`.
/// - `a_superseded_task_is_never_retried`.
/// - `continuing_a_parked_task_only_reopens_the_refused_wait`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveTask {
    /// The task's ID, as the user typed it.
    pub key: String,
    /// Whether the person has chosen to build on the saved steps, even if they may have been undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
}

impl RedriveTask {
    /// Creates the request for a plain retry.
    #[must_use]
    pub fn new(key: String) -> Self {
        Self { key, resume: false }
    }

    /// Creates the request for a retry with `--resume`.
    #[must_use]
    pub fn resuming(key: String) -> Self {
        Self { key, resume: true }
    }
}

impl Verb for RedriveTask {
    const NAME: &'static str = "task/redrive";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_is_random_and_in_range() {
        let fail = || FailTask::new("01234567".into(), Token(1), "no luck".into(), true, "{}".into());
        let chances: Vec<u32> = (0..64).map(|_| fail().chance).collect();
        assert!(chances.iter().all(|c| *c <= MAX_CHANCE));
        assert!(chances.iter().any(|c| *c != chances[0]));
        assert!(fail().validate().is_ok());
    }
}

//! Failed and lost attempts, and what follows them.

use serde::{Deserialize, Serialize};

use super::TaskChanged;
use super::backoff::CHANCES;
use crate::error::Result;
use crate::ids::{Id, IdPrefix, Token};
use crate::op::Verb;
use crate::{check, limits};

/// Reports that an attempt failed.
///
/// # Behavior
/// - `failed_task_is_retried_until_attempts_are_used_up`, each time after a longer pause.
/// - `every_attempts_reason_is_kept`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailTask {
    /// The task's short id.
    pub key: String,
    /// The token of the claim.
    pub token: Token,
    /// Why.
    pub reason: String,
    /// Whether another attempt may help.
    pub retry: bool,
    /// The place of the next pause in its random range, 0 to 1,000. [`FailTask::new`] fills it, because rules make no
    /// random numbers.
    pub chance: u32,
    /// The audit entry that is written when this failure ends the task.
    pub audit: String,
}

impl FailTask {
    /// Makes a failure; `audit` is the audit entry for the case that it ends the task.
    #[must_use]
    pub fn new(key: String, token: Token, reason: String, retry: bool, audit: String) -> Self {
        // The first digits of a random id are random, so no other source is needed.
        let digits = u32::from_str_radix(&Id::random().as_str()[..8], 16).unwrap_or_default();
        let chance = (u64::from(digits) * u64::from(CHANCES + 1)) >> 32;
        Self {
            key,
            token,
            reason,
            retry,
            chance: u32::try_from(chance).unwrap_or_default(),
            audit,
        }
    }
}

impl Verb for FailTask {
    const NAME: &'static str = "task/fail";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::line("reason", &self.reason, limits::NOTE_BYTES)?;
        check::range("chance", self.chance.into(), 0, CHANCES.into())?;
        check::line("audit", &self.audit, limits::BLOB_BYTES)
    }
}

/// Puts a failed, cancelled or dead task back into its queue, with all its attempts renewed.
///
/// It also frees a blocked task from lost dependencies that have been deleted, since those can never be retried. Only
/// earlier releases delete a task that others are waiting for.
///
/// # Behavior
/// - `stall_counter_starts_anew_after_a_redrive`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveTask {
    /// The task, as typed.
    pub key: String,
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
    fn chances_are_within_their_range_and_differ() {
        let fail = || FailTask::new("01234567".into(), Token(1), "no luck".into(), true, "{}".into());
        let chances: Vec<u32> = (0..64).map(|_| fail().chance).collect();
        assert!(chances.iter().all(|c| *c <= CHANCES));
        assert!(chances.iter().any(|c| *c != chances[0]));
        assert!(fail().validate().is_ok());
    }
}

//! Finishing several tasks and claiming the next ones in a single transaction.

use serde::{Deserialize, Serialize};

use super::claim::{ClaimRef, ClaimedTask, check_claim_options};
use super::{ClaimTask, CompleteTask, FailTask, TaskChanged};
use crate::check;
use crate::error::{Refusal, Result};
use crate::limits;
use crate::op::{Blob, Verb};

/// Finishes a batch of tasks and claims the next ones. For a large batch, this is much faster than sending separate
/// requests.
///
/// # Behavior
/// - `a_turn_ends_and_claims_tasks_in_one_transaction`, and repeating it returns the original reply.
/// - `refused_outcome_does_not_affect_the_batch`: each task gets its own result.
/// - `turn_with_only_stale_outcomes_claims_nothing`: if every result is refused, the caller gets no new tasks.
/// - `a_turn_claims_the_best_tasks_in_order`, at most as many as it asks for. It never waits.
/// - `tasks_of_one_turn_touch_different_files`, where possible, because a process may work on all of them at once.
/// - `outcome_is_recorded_if_the_next_claim_is_too_complex`: in that case, nothing is claimed.
/// - `batch_claim_counts_every_task_it_reads`, so a turn for fewer tasks can succeed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnTasks {
    /// The tasks to finish, in order. There can be at most [`limits::TURN`].
    pub ends: Vec<EndTask>,
    /// What to claim afterward.
    pub claim: Option<NextTasks>,
}

impl TurnTasks {
    /// Creates a request that finishes `ends`, and then makes `claim`.
    #[must_use]
    pub fn new(ends: Vec<EndTask>, claim: Option<NextTasks>) -> Self {
        Self { ends, claim }
    }
}

/// How an attempt turned out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndTask {
    /// The task was completed.
    Complete(CompleteTask),
    /// The attempt failed.
    Fail(FailTask),
}

impl EndTask {
    /// Validates the input in the same way as the corresponding verb.
    ///
    /// # Errors
    /// Returns `Invalid` if a field is invalid.
    pub fn validate(&self) -> Result<()> {
        match self {
            Self::Complete(body) => body.validate(),
            Self::Fail(body) => body.validate(),
        }
    }

    /// Returns the size of the result in bytes, or 0 if there isn't one.
    #[must_use]
    pub fn result_bytes(&self) -> usize {
        match self {
            Self::Complete(body) => body.result.as_ref().map_or(0, String::len),
            Self::Fail(_) => 0,
        }
    }

    fn blobs(&self) -> Vec<Blob> {
        match self {
            Self::Complete(body) => body.blobs(),
            Self::Fail(body) => body.blobs(),
        }
    }
}

/// A request to claim several of the best matching tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextTasks {
    /// As in [`ClaimTask`].
    pub tags: Vec<String>,
    /// As in [`ClaimTask`].
    pub lease: Option<u64>,
    /// As in [`ClaimTask`].
    pub default_attempts: u32,
    /// The maximum number of tasks to claim, up to [`limits::TURN`].
    pub most: usize,
}

impl NextTasks {
    /// Creates a request for up to `most` tasks with any of the given tags.
    #[must_use]
    pub fn new(tags: Vec<String>, most: usize) -> Self {
        Self {
            tags: ClaimTask::new(tags).tags,
            lease: None,
            default_attempts: limits::MAX_ATTEMPTS,
            most,
        }
    }
}

impl Verb for TurnTasks {
    const NAME: &'static str = "task/turn";
    type Reply = Turned;

    fn validate(&self) -> Result<()> {
        check::range("ends", self.ends.len() as u64, 0, limits::TURN as u64)?;
        self.ends.iter().try_for_each(EndTask::validate)?;

        let Some(claim) = &self.claim else { return Ok(()) };
        check::range("most", claim.most as u64, 1, limits::TURN as u64)?;
        check_claim_options(&claim.tags, claim.lease, None)
    }

    fn blobs(&self) -> Vec<Blob> {
        self.ends.iter().flat_map(EndTask::blobs).collect()
    }

    fn attach(reply: &mut Turned, more: &[u8]) -> Result<()> {
        ClaimedTask::attach(&mut reply.claims, more)
    }
}

/// The outcome of a [`TurnTasks`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turned {
    /// The result for each entry in the request's `ends`, in order.
    pub ends: Vec<Result<TaskChanged, Refusal>>,
    /// The claimed tasks, best match first. They all share the request's ticket.
    pub claims: Vec<ClaimRef>,
}

//! Claiming tasks.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::{TaskRecord, check_sorted};
use crate::check;
use crate::error::{Error, Result};
use crate::ids::{IdPrefix, RequestNo, Ticket, Token};
use crate::limits;
use crate::op::{Verb, decode};
use crate::table::array_header;
use crate::time::LeaseMs;

pub(super) fn check_claim_options(tags: &[String], lease: Option<u64>, wait: Option<u64>) -> Result<()> {
    check::names("tags", tags, limits::CLAIM_TAGS)?;
    check_sorted("tags", tags)?;
    check::duration("lease", lease)?;
    check::range("wait", wait.unwrap_or(0), 0, limits::DURATION)
}

/// Claims the highest-priority task that matches, or a specific task.
///
/// # Behavior
/// - `claim_is_exclusive`: one claimer per attempt.
/// - `claim_takes_priority_then_age`: highest priority first, then first in, first out.
/// - `claim_matches_any_tag_and_all_requirements`.
/// - `a_claim_prefers_a_task_whose_files_are_free`: no other agent has locked them or claimed a task that touches them.
/// - `a_task_is_passed_over_a_bounded_number_of_times`, so that none starves.
/// - `a_claim_takes_the_best_task_when_all_files_are_in_use`, and only examines a bounded number of tasks.
/// - `a_claim_without_tags_skips_the_tasks_of_definitions`; `a_claim_without_tags_gets_past_any_backlog`.
/// - `a_small_input_comes_with_its_claim`.
/// - `claim_by_id_names_the_owner_when_taken`.
/// - `claim_recovers_from_a_missed_offer`: it doesn't keep tasks from others, or miss any that arrived in the
///   meantime.
/// - `a_task_without_a_limit_gets_its_claims_attempts`, however it's claimed.
/// - `a_claims_attempts_decide_when_a_task_is_dead`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimTask {
    /// A specific task to claim immediately, regardless of its tags. If `None`, the best match is claimed.
    pub id: Option<String>,
    /// The task must have at least one of these tags, or not belong to a definition if the list is empty. The list must
    /// be sorted and deduplicated (see [`ClaimTask::new`]).
    pub tags: Vec<String>,
    /// The claim's lease, in milliseconds. Defaults to the task's own lease, and then to `fallback`.
    pub lease: Option<u64>,
    /// The lease to use if neither the claim nor the task sets one, in milliseconds. If this is also `None`, the claim
    /// lasts as long as the session.
    pub fallback: Option<u64>,
    /// How long to wait for a task, in milliseconds. 0 returns immediately, and `None` waits indefinitely.
    pub wait: Option<u64>,
    /// How many attempts the task gets, unless it has set its own limit.
    pub default_attempts: u32,
}

impl ClaimTask {
    /// Creates a request that waits indefinitely for a task with any of the given tags.
    #[must_use]
    pub fn new(mut tags: Vec<String>) -> Self {
        tags.sort();
        tags.dedup();
        Self {
            id: None,
            tags,
            lease: None,
            fallback: None,
            wait: None,
            default_attempts: limits::MAX_ATTEMPTS,
        }
    }
}

impl Verb for ClaimTask {
    const NAME: &'static str = "task/claim";
    type Reply = Claim;

    fn validate(&self) -> Result<()> {
        if let Some(id) = &self.id {
            IdPrefix::parse("id", id)?;

            let not_allowed = |field, given: String| {
                Error::invalid(field, given, "no value, because the task is being claimed by its ID")
            };
            if !self.tags.is_empty() {
                return Err(not_allowed("tags", self.tags.join(", ")));
            }
            if let Some(wait @ 1..) = self.wait {
                return Err(not_allowed("wait", wait.to_string()));
            }
        }

        check::duration("fallback", self.fallback)?;
        check_claim_options(&self.tags, self.lease, self.wait)
    }

    fn attach(reply: &mut Claim, more: &[u8]) -> Result<()> {
        reply.attach(more)
    }
}

/// A claim, as returned by the rules. Later calls must present its token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClaimRef {
    /// The task's short ID.
    pub key: String,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// The claim's fencing token.
    pub token: Token,
    /// The task, if it was included in the reply. This is ignored when comparing claims.
    #[serde(skip)]
    pub claimed_task: Option<Box<ClaimedTask>>,
}

impl PartialEq for ClaimRef {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, self.attempt, self.token) == (&other.key, other.attempt, other.token)
    }
}

impl Eq for ClaimRef {}

/// A task that's included in the reply to its claim, which saves the worker a read. The replay slot stores the reply
/// without it, so a repeated request won't include the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimedTask {
    /// The lease time when the task was claimed.
    pub now: LeaseMs,
    /// The task as it was claimed.
    pub task: TaskRecord,
    /// Its input as it's stored, unless it has none or that's larger than [`limits::CLAIMED_INPUT_BYTES`].
    pub(crate) input: Option<Vec<u8>>,
}

impl ClaimedTask {
    /// Decodes a reply's extra data: the time, the tasks in the order they were claimed, and their inputs.
    pub fn read(more: &[u8]) -> Result<Vec<Self>> {
        let (now, _, tasks, inputs): (LeaseMs, IgnoredAny, Vec<TaskRecord>, Vec<ByteBuf>) =
            decode(&[&array_header(4)[..], more].concat(), "claimed tasks")?;
        let combine = |(task, input): (TaskRecord, ByteBuf)| Self {
            now,
            task,
            input: (!input.is_empty()).then(|| input.into_vec()),
        };
        Ok(tasks.into_iter().zip(inputs).map(combine).collect())
    }

    /// Decodes another part of a reply's extra data: the tokens of the claims whose tasks have no saved steps or call log.
    #[doc(hidden)]
    pub fn read_new_claims(more: &[u8]) -> Result<Vec<Token>> {
        let (_, tokens): (IgnoredAny, _) = decode(&[&array_header(2)[..], more].concat(), "new claims")?;
        Ok(tokens)
    }

    /// Attaches each included task to the corresponding claim.
    pub(super) fn attach<'a>(claims: impl IntoIterator<Item = &'a mut ClaimRef>, more: &[u8]) -> Result<()> {
        for (claim, task) in claims.into_iter().zip(Self::read(more)?) {
            claim.claimed_task = Some(Box::new(task));
        }
        Ok(())
    }
}

/// The outcome of a claim or a confirm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[must_use]
pub enum Claim {
    /// The caller has claimed the task.
    Claimed(ClaimRef),
    /// No task matches yet, so the request is waiting in the queue.
    Queued {
        /// The ticket to confirm with after a wake-up.
        ticket: Ticket,
        /// Milliseconds until a `tick` could change the outcome, or `None` if nothing is scheduled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tick_in: Option<u64>,
    },
    /// No task matches, and the request didn't ask to wait.
    Nothing {
        /// The number of pending tasks that don't match.
        pending: u64,
    },
    /// The ticket is no longer valid, because the wait timed out, the session ended or the search was cut short.
    Lapsed {
        /// The ticket.
        ticket: Ticket,
    },
}

impl Claim {
    fn attach(&mut self, more: &[u8]) -> Result<()> {
        match self {
            Self::Claimed(claim) => ClaimedTask::attach([claim], more),
            Self::Queued { .. } | Self::Nothing { .. } | Self::Lapsed { .. } => Ok(()),
        }
    }
}

/// Accepts a task that was offered to a waiting agent.
///
/// An agent that misses an offer gets no more until it asks again, and then waits behind the others. If the task was
/// cancelled or reassigned before the agent could confirm, the agent keeps its place instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmTask {
    /// The ticket from [`Claim::Queued`].
    pub ticket: Ticket,
}

impl Verb for ConfirmTask {
    const NAME: &'static str = "task/confirm";
    type Reply = Claim;

    fn validate(&self) -> Result<()> {
        Ok(())
    }

    fn attach(reply: &mut Claim, more: &[u8]) -> Result<()> {
        reply.attach(more)
    }
}

/// Cancels a claim request after the caller has stopped waiting for a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawTask {
    /// The claim's request number. It must come from the same client.
    pub request: RequestNo,
    /// The request number of a confirm for the same ticket, if one may be in flight.
    pub confirm: Option<RequestNo>,
}

impl Verb for WithdrawTask {
    const NAME: &'static str = "task/withdraw";
    type Reply = Withdrawn;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of a withdrawal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawn {
    /// The task that was returned to the queue, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

//! Claiming tasks.

use serde::{Deserialize, Serialize};

use super::{TaskRecord, sorted};
use crate::check;
use crate::error::{Error, Result};
use crate::ids::{IdPrefix, RequestNo, Ticket, Token};
use crate::limits;
use crate::op::{Verb, decode};
use crate::table::head;
use crate::time::LeaseMs;

pub(super) fn check_wish(tags: &[String], lease: Option<u64>, wait: Option<u64>) -> Result<()> {
    check::names("tags", tags, limits::CLAIM_TAGS)?;
    sorted("tags", tags)?;
    check::duration("lease", lease)?;
    check::range("wait", wait.unwrap_or(0), 0, limits::DURATION)
}

/// Claims the best matching task, or one named task.
///
/// # Behavior
/// - `claim_is_exclusive`: one claimer per attempt.
/// - `claim_takes_priority_then_age`: highest priority first, first in first out inside a priority.
/// - `claim_matches_any_tag_and_all_requirements`.
/// - `a_claim_prefers_a_task_whose_files_are_free`: no other agent has locked them or claimed a task that touches them.
/// - `a_task_is_passed_over_a_bounded_number_of_times`, so that none starves.
/// - `a_claim_takes_the_best_task_when_all_files_are_in_use`, and looks at a bounded number of tasks.
/// - `claim_by_id_names_the_owner_when_taken`.
/// - `a_claim_that_missed_its_task_asks_again`: it keeps no task from others, and misses none that arrived
///   meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimTask {
    /// A certain task, as typed: it is claimed at once, whatever its tags. None: the best matching one.
    pub id: Option<String>,
    /// The task must carry any of these; empty: any task. Sorted, without repeats (see [`ClaimTask::new`]).
    pub tags: Vec<String>,
    /// Lease of the claim in milliseconds; none: the task's own lease, else `fallback`.
    pub lease: Option<u64>,
    /// Lease of the claim in milliseconds when neither `lease` nor the task has one; none: as long as the session.
    pub fallback: Option<u64>,
    /// How long to wait for a task in milliseconds: 0 answers at once, none waits without limit.
    pub wait: Option<u64>,
}

impl ClaimTask {
    /// Makes a claim for any task with any of the tags, waiting without limit.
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
        }
    }
}

impl Verb for ClaimTask {
    const NAME: &'static str = "task/claim";
    type Reply = Claim;

    fn validate(&self) -> Result<()> {
        if let Some(id) = &self.id {
            IdPrefix::parse("id", id)?;
            let alone = |field, given: String| {
                Error::invalid(field, given, "none: a task given by its id is claimed without a wait")
            };
            if !self.tags.is_empty() {
                return Err(alone("tags", self.tags.join(", ")));
            }
            if let Some(wait @ 1..) = self.wait {
                return Err(alone("wait", wait.to_string()));
            }
        }
        check::duration("fallback", self.fallback)?;
        check_wish(&self.tags, self.lease, self.wait)
    }

    fn attach(reply: &mut Claim, more: &[u8]) -> Result<()> {
        reply.attach(more)
    }
}

/// A claim, as the rules answer it. Later calls must present its token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClaimRef {
    /// The task's short id.
    pub key: String,
    /// The attempt, from 1.
    pub attempt: u32,
    /// The fencing token of the claim.
    pub token: Token,
    /// The task, when it came along with the answer. Comparisons ignore it.
    #[serde(skip)]
    pub claimed_task: Option<Box<ClaimedTask>>,
}

impl PartialEq for ClaimRef {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, self.attempt, self.token) == (&other.key, other.attempt, other.token)
    }
}

impl Eq for ClaimRef {}

/// A task that comes along with the answer to its claim, so that the worker need not read it. The replay slot keeps the
/// answer without the tasks, so a repeated request does not get them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimedTask {
    /// The lease time of the claim.
    pub now: LeaseMs,
    /// The task as it was claimed.
    pub task: TaskRecord,
}

impl ClaimedTask {
    /// Decodes what has come along with an answer: the time, and the tasks in the order of their claims.
    pub fn read(more: &[u8]) -> Result<Vec<Self>> {
        let (now, tasks): (LeaseMs, Vec<TaskRecord>) = decode(&[&head(2)[..], more].concat(), "claimed tasks")?;
        Ok(tasks.into_iter().map(|task| Self { now, task }).collect())
    }

    /// Adds to each claim of an answer the task that has come along.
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
    /// Nothing matches; the request waits under this ticket.
    Queued {
        /// The ticket to confirm with after a wake-up.
        ticket: Ticket,
        /// Milliseconds until `tick` may help; none: nothing is due.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tick_in: Option<u64>,
    },
    /// Nothing matches and the request did not want to wait.
    Nothing {
        /// Tasks that are pending but do not match.
        pending: u64,
    },
    /// The ticket is gone: it waited too long, or its session ended.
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

/// Confirms the claim of the task that a wake-up announced.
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

/// Undoes a claim that its caller has given up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawTask {
    /// The request number of the claim, of the same client.
    pub request: RequestNo,
    /// The request number of a confirm of its ticket that may be under way.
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
    /// The task that went back to its queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

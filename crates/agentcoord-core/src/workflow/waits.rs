//! What ends a task's open waits, and the requests that suspend the task on them or withdraw them.
//!
//! A timer ends at the deadline in its step. Anything else ends with an [`Arrival`], which stays in the index until the
//! handler has taken it. So one scan finds the wait that ended first, however many are open.

use serde::{Deserialize, Serialize};

use super::{StoredKind, check_name};
use crate::error::Result;
use crate::ids::{Id, IdPrefix, Token};
use crate::op::Verb;
use crate::table::{Entry, Record, Table, index, pad, record};
use crate::task::{TaskChanged, Wait};
use crate::time::{LeaseMs, WallMs};
use crate::{check, limits};

/// `task` is a short ID, which is all that an approval or a subtask knows of its parent.
pub(crate) fn wait_key(task: &str, kind: &str, name: &str) -> String {
    format!("{task}/{kind}/{name}")
}

record! {
    /// A wait for an approval or for subtasks, from when it begins until the handler takes or withdraws it. It changes
    /// with every subtask, so it's kept apart from its step, which lists them all.
    WaitRecord {
        /// Its task's full ID.
        task: Id,
        /// When it began.
        since: WallMs,
        /// How many bytes of its step's targets have finished or can never run.
        offset: u32;
        /// When to look at the others again.
        check_at: LeaseMs,
        /// The sequence number, the lease time and the wall time at which the last of them did.
        ended: (u64, LeaseMs, WallMs)
    }
}

impl Record for WaitRecord {
    const TABLE: Table = Table::Wait;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.extend(self.check_at.map(|at| index::due(at, Table::Wait, key)));
        if let Some((seq, lease, wall)) = self.ended {
            let (_, subject) = key.split_once('/').unwrap_or_default();
            let arrival = Arrival {
                subject: Subject(subject.to_owned()),
                number: 0,
                lease,
                wall,
            };
            out.push(arrival.to_entry(self.task.as_str(), seq, key));
        }
    }
}

/// What an [`Arrival`] is for: one wait for an approval or subtasks, or any wait for a message on a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Subject(String);

impl Subject {
    /// `name` is the wait's or, for a message, the topic, which may be empty.
    #[must_use]
    pub fn new(kind: StoredKind, name: &str) -> Self {
        Self(format!("{}/{name}", kind.word()))
    }

    pub(crate) fn topic(&self) -> Option<&str> {
        self.0.strip_prefix(StoredKind::Receive.word())?.strip_prefix('/')
    }
}

/// An unread message, or the end of a wait's approval or subtasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// What it's for.
    pub subject: Subject,
    /// The message's number, or 0.
    pub number: u32,
    /// When it came, on the lease clock.
    pub lease: LeaseMs,
    /// The same on the wall clock.
    pub wall: WallMs,
}

impl Arrival {
    pub(super) fn to_entry(&self, task: &str, seq: u64, key: &str) -> Entry {
        let (number, times) = (pad(self.number.into()), format!("{} {}", self.lease, self.wall));
        Entry::of(&["arrival", task, &pad(seq), &number, &times, &self.subject.0, key])
    }

    pub(crate) fn parse(entry: &Entry) -> Option<Self> {
        let [_, _, _, number, times, subject, _] = entry.parts()[..] else {
            return None;
        };
        let (lease, wall) = times.split_once(' ')?;
        Some(Self {
            subject: Subject(subject.to_owned()),
            number: number.parse().ok()?,
            lease: lease.parse().ok()?,
            wall: wall.parse().ok()?,
        })
    }
}

/// The open waits at which a handler has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// The one to show.
    pub wait: Wait,
    /// An arrival for any of these wakes the task.
    pub subjects: Vec<Subject>,
    /// The steps to read: the one with the earliest deadline, and the newest, which Redis would lose first.
    pub steps: Vec<(StoredKind, String)>,
}

impl From<&Wait> for Suspension {
    /// Describes a single wait. If it's for a message, that has no topic.
    fn from(wait: &Wait) -> Self {
        let kind = StoredKind::from(&wait.cause);
        let name = if kind == StoredKind::Receive { "" } else { &wait.step };
        Self {
            wait: wait.clone(),
            subjects: vec![Subject::new(kind, name)],
            steps: vec![(kind, wait.step.clone())],
        }
    }
}

/// Gives up a claim until one of the task's open waits is over, without counting the attempt.
///
/// The task is snoozed in the meantime. A wait for subtasks is also rechecked on a timer, which finds one that's stuck
/// behind an indirect dependency.
///
/// # Behavior
/// - `a_waiting_task_holds_nothing`.
/// - `any_decision_wakes_the_waiting_task`; `the_last_subtask_wakes_its_parent`, even one that can never run.
/// - `a_wait_that_is_already_over_requeues_the_task`.
/// - `rechecks_back_off_and_leave_the_task_waiting`.
/// - `a_sleep_counts_from_its_first_call`, and so does a timeout.
/// - `any_of_several_waits_wakes_the_task`; `waits_are_listed_in_the_order_in_which_they_ended`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParkTask {
    /// The task's short ID.
    pub key: String,
    /// The claim's token.
    pub token: Token,
    /// The waits.
    pub suspension: Suspension,
}

impl ParkTask {
    /// Creates the request.
    #[must_use]
    pub fn new(key: String, token: Token, suspension: impl Into<Suspension>) -> Self {
        let suspension = suspension.into();
        Self { key, token, suspension }
    }
}

impl Verb for ParkTask {
    const NAME: &'static str = "workflow/park";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("id", &self.key)?;
        check::range("steps", self.suspension.steps.len() as u64, 1, 2)?;
        check_name(&self.suspension.wait.step)
    }
}

/// Cancels the approvals and the subtasks of some of a claimed task's waits.
///
/// # Behavior
/// - `a_withdrawn_wait_cancels_its_targets_and_leaves_its_message_unread`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawWaits {
    /// The task's full ID.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// There can be at most [`limits::WITHDRAWN_WAITS`].
    pub waits: Vec<Withdrawal>,
}

/// A wait that's no longer needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawal {
    /// Its kind.
    pub kind: StoredKind,
    /// Its name.
    pub name: String,
    /// How many milliseconds it had been open in its run, or zero if that run has ended without it.
    pub after: u64,
}

impl Verb for WithdrawWaits {
    const NAME: &'static str = "workflow/withdraw";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        check::range("waits", self.waits.len() as u64, 1, limits::WITHDRAWN_WAITS as u64)?;
        self.waits.iter().try_for_each(|wait| check_name(&wait.name))
    }
}

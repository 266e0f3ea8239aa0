//! Records of tasks.

use super::{Backoff, Issue, TaskStatus};
use crate::ids::{Id, Ticket, Token};
use crate::lock::LockPath;
use crate::table::{Counts, Entry, Record, Table, index, pad, record, words};
use crate::time::{LeaseMs, WallMs};

record! {
    /// A task. The fields from `session` to `deadline` are set while it is claimed.
    #[derive(Default)]
    TaskRecord {
        /// Its id.
        id: Id,
        /// One line.
        title: String,
        /// Its state.
        status: TaskStatus,
        /// 1 to 5.
        priority: u8,
        /// Its place among all tasks of one priority.
        seq: u64,
        /// What it is about.
        tags: Vec<String>,
        /// Capabilities it requires.
        requires: Vec<String>,
        /// Attempts so far.
        attempt: u32,
        /// Attempts allowed.
        max_attempts: u32,
        /// How many workers were lost during its attempts.
        crashes: u32,
        /// The agent or person that created it.
        created_by: String,
        /// When it was created.
        created_at: WallMs;
        /// The lease of its claims in milliseconds, unless a claim has its own.
        lease: u64,
        /// The claiming session.
        session: Id,
        /// The claiming agent, by key. A finished task keeps that of its last claim.
        agent: String,
        /// The claiming agent's name. A finished task keeps that of its last claim.
        name: String,
        /// The fencing token of the claim.
        token: Token,
        /// The ticket of the claim. Its holder is notified under it when the claim ends.
        ticket: Ticket,
        /// When it was claimed.
        claimed_at: WallMs,
        /// Deadline of the claim.
        deadline: LeaseMs,
        /// When it came to a final state.
        completed_at: WallMs;
        /// Set while the claim is not confirmed: the time until which it may be.
        offer: LeaseMs,
        /// Set while the task is still to be offered to waiting claims: the index position to go on from.
        search: String,
        /// Idempotency key of its creation.
        key: String,
        /// Whether a description is stored beside it.
        has_description: bool,
        /// Whether a payload is stored beside it.
        has_payload: bool,
        /// Whether a result is stored beside it.
        has_result: bool,
        /// Whether it depends on other tasks.
        has_dependencies: bool,
        /// The last error.
        error: String,
        /// Last progress note.
        note: String,
        /// Last progress in per cent.
        percent: u8,
        /// The pauses after failures; none: the default.
        backoff: Backoff,
        /// The wall time before which it cannot be claimed.
        not_before: WallMs,
        /// The next attempt after a failure.
        retry_at: LeaseMs,
        /// How many records of failed and lost attempts it has.
        failed_attempts: u32,
        /// How many dependencies are not completed yet.
        waits_for: u32,
        /// How many of them ended without being completed. Unless they are redriven, the task stays blocked.
        lost: u32,
        /// Set while some dependents are still to be updated to the state of the task.
        dependents_due: LeaseMs,
        /// The paths that the work on it will change, sorted. Without them it is claimed in its turn.
        touches: Vec<LockPath>,
        /// How often a claim has preferred a younger task because others used these paths.
        passed_over: u32,
        /// The issue that it comes from.
        issue: Issue,
        /// The name of its description among its texts, if that was changed; none: `description`.
        text: String
    }
}

impl TaskRecord {
    pub(crate) fn description_name(&self) -> &str {
        self.text.as_deref().unwrap_or("description")
    }

    /// Makes the place in a queue: priority 5 first, then first in first out.
    #[must_use]
    pub fn order(&self) -> String {
        format!("{}{}", 5u8.saturating_sub(self.priority), pad(self.seq))
    }
}

impl TaskStatus {
    /// Finds the counter of the tasks in this state.
    pub fn counter(self, counts: &mut Counts) -> &mut i64 {
        match self {
            Self::Blocked => &mut counts.blocked,
            Self::Scheduled => &mut counts.scheduled,
            Self::Pending => &mut counts.pending,
            Self::Claimed => &mut counts.claimed,
            Self::InProgress => &mut counts.in_progress,
            Self::Completed => &mut counts.completed,
            Self::Failed => &mut counts.failed,
            Self::Cancelled => &mut counts.cancelled,
            Self::Dead => &mut counts.dead,
        }
    }
}

/// Lists the queues or lines of some tags; the empty tag stands for all tasks, or any.
fn any_of(tags: &[String]) -> impl Iterator<Item = &str> {
    std::iter::once("")
        .filter(|_| tags.is_empty())
        .chain(tags.iter().map(String::as_str))
}

impl Record for TaskRecord {
    const TABLE: Table = Table::Task;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        let order = self.order();
        if self.status == TaskStatus::Pending {
            let required = words(&self.requires);
            for tag in std::iter::once("").chain(self.tags.iter().map(String::as_str)) {
                out.push(index::ready(tag, &required, &order, key));
            }
        } else {
            out.push(index::status(self.status.word(), &order, key));
        }
        if let Some(at) = self.completed_at.filter(|_| self.status.is_final()) {
            out.push(index::last(Table::Task, at, key));
        }
        if let Some(session) = &self.session {
            out.push(index::owned(session.as_str(), Table::Task, key));
        }
        if let Some(at) = self.search.as_ref().map(|_| 0).or(self.offer).or(self.deadline) {
            out.push(index::due(at, Table::Task, key));
        }
        if let Some(at) = self.dependents_due {
            out.push(index::due(at, Table::Dependency, key));
        }
        if self.status == TaskStatus::Scheduled {
            match (self.retry_at, self.not_before) {
                // A pause is only kept when the start time has come.
                (Some(at), _) => out.push(index::due(at, Table::Task, key)),
                (None, Some(at)) => out.push(index::calendar(at, Table::Task, key)),
                (None, None) => {}
            }
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        *self.status.counter(counts) += sign;
        if self.status == TaskStatus::Pending && !self.requires.is_empty() {
            counts.demanding += sign;
        }
    }
}

record! {
    /// A request that waits for a task. `capabilities` are those of the agent at the time of the request, sorted. With
    /// `offered` it has been assigned that task and must confirm. With `away` it has missed one. Either way it stands
    /// in no line.
    TaskTicketRecord {
        seq: u64, session: Id, agent: String, name: String, tags: Vec<String>, capabilities: Vec<String>, since: WallMs;
        lease: u64, deadline: LeaseMs, offered: String, away: bool, fallback: u64
    }
}

impl TaskTicketRecord {
    /// Checks whether a task that becomes ready may be assigned to it.
    #[must_use]
    pub fn is_in_line(&self) -> bool {
        self.offered.is_none() && self.away != Some(true)
    }
}

impl Record for TaskTicketRecord {
    const TABLE: Table = Table::TaskTicket;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::owned(self.session.as_str(), Table::TaskTicket, key));
        if self.is_in_line() {
            let capabilities = words(&self.capabilities);
            for tag in any_of(&self.tags) {
                // A task that requires nothing finds the longest-waiting claim here, in one scan for all capabilities.
                out.push(index::wanted(tag, "", self.seq, key));
                if !capabilities.is_empty() {
                    out.push(index::wanted(tag, &capabilities, self.seq, key));
                }
            }
        }
        // An offer that comes in the last moment of the wait still counts.
        if let Some(at) = self.deadline.filter(|_| self.offered.is_none()) {
            out.push(index::due(at, Table::TaskTicket, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.is_in_line() {
            counts.task_waiters += sign;
        }
    }
}

record! {
    /// A failed or lost attempt.
    FailedAttemptRecord {
        /// When.
        at: WallMs,
        /// Which attempt.
        attempt: u32,
        /// Why.
        reason: String;
        /// Whether its worker was lost. Otherwise the worker reported the failure.
        crashed: bool,
        /// The agent, by key.
        agent: String,
        /// The agent's name.
        name: String
    }
}

impl FailedAttemptRecord {
    /// Makes the key of a task's failed attempt `number`, from 1.
    #[must_use]
    pub fn key(task: &str, number: u32) -> String {
        format!("{task}/{number}")
    }
}

impl Record for FailedAttemptRecord {
    const TABLE: Table = Table::FailedAttempt;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

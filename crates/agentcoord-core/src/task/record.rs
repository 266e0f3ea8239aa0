//! Stored records for tasks.

use super::{Backoff, Issue, TaskReason, TaskStatus};
use crate::ids::{Id, Ticket, Token};
use crate::limits;
use crate::lock::LockPath;
use crate::table::{Counts, Entry, Record, Table, index, join_words, pad, record};
use crate::time::{LeaseMs, WallMs};

record! {
    /// A task. The fields from `session` to `deadline` are set while it's claimed.
    #[derive(Default)]
    TaskRecord {
        /// Its ID.
        id: Id,
        /// A one-line title.
        title: String,
        /// Its status.
        status: TaskStatus,
        /// Its priority, from 1 to 5.
        priority: u8,
        /// Its position among tasks with the same priority.
        seq: u64,
        /// Its tags.
        tags: Vec<String>,
        /// The capabilities it requires.
        requires: Vec<String>,
        /// The number of attempts so far.
        attempt: u32,
        /// The maximum number of attempts. If its creator set none, it's the last claim's default, or 3 before that.
        max_attempts: u32,
        /// The number of times it has lost its worker.
        crashes: u32,
        /// The agent or person that created it.
        created_by: String,
        /// When it was created.
        created_at: WallMs;
        /// The lease for claims that don't set their own, in milliseconds.
        lease: u64,
        /// The claiming session.
        session: Id,
        /// The claiming agent's key. A finished task keeps the one from its last claim.
        agent: String,
        /// The claiming agent's name. A finished task keeps the one from its last claim.
        name: String,
        /// The claim's fencing token.
        token: Token,
        /// The claim's ticket, which is used to notify the holder when it loses the claim.
        ticket: Ticket,
        /// When it was claimed.
        claimed_at: WallMs,
        /// The claim's deadline on the [lease clock](crate::time). For a real time, use
        /// [`Task::deadline_at`](super::Task::deadline_at()).
        deadline: LeaseMs,
        /// When it finished.
        completed_at: WallMs;
        /// The deadline for confirming the claim. Only set until it's confirmed.
        offer: LeaseMs,
        /// The index position to resume from. Only set while the task has yet to be offered to waiting claims.
        search: String,
        /// The idempotency key it was created with.
        key: String,
        /// Whether it has a description blob.
        has_description: bool,
        /// Whether it has a payload blob.
        has_payload: bool,
        /// Whether it has a result blob.
        has_result: bool,
        /// Whether it depends on other tasks.
        has_dependencies: bool,
        /// The last error.
        error: String,
        /// The last progress note.
        note: String,
        /// The last reported progress, as a percentage.
        percent: u8,
        /// The delays between retries. If `None`, the default applies.
        backoff: Backoff,
        /// The earliest wall time at which it can be claimed.
        not_before: WallMs,
        /// When it will be retried after a failure, on the [lease clock](crate::time). For a real time, use
        /// [`Task::next_attempt_at`](super::Task::next_attempt_at()).
        retry_at: LeaseMs,
        /// The number of records it has for failed and lost attempts.
        failed_attempts: u32,
        /// The number of dependencies that haven't completed yet.
        waits_for: u32,
        /// How many of those finished without completing. The task stays blocked unless they're retried.
        lost: u32,
        /// Set while some dependents haven't yet been updated with this task's status.
        dependents_due: LeaseMs,
        /// The paths that the work will change, sorted. A task without any is always claimed in queue order.
        touches: Vec<LockPath>,
        /// How many times a claim has skipped it for a newer task, because these paths were in use.
        passed_over: u32,
        /// The issue it comes from.
        issue: Issue,
        /// The name of the blob that holds its description, if that has been edited. Defaults to `description`.
        text: String,
        /// What its note, error or title stands for. Read it through [`TaskRecord::facts`], because it's missing if an
        /// earlier release was the last to write the task.
        #[doc(hidden)]
        reason: TaskReason,
        /// Whether each claim sets `max_attempts`. A release that drops this keeps the number that's stored.
        has_default_attempts: bool,
        /// The name of the definition that built it. A release may drop this, so the index mustn't depend on it.
        definition: String,
        /// Set while it can't have anything to replay. A release may drop this, which only costs its claim two reads.
        #[doc(hidden)]
        has_never_run: bool
    }
}

impl TaskRecord {
    /// Replaces the note with one that's only for people, or removes it.
    pub(crate) fn set_note(&mut self, note: Option<String>) {
        self.explain(note, TaskReason::Plain);
    }

    /// Replaces the note with one that stands for `reason`.
    pub(crate) fn explain(&mut self, note: Option<String>, reason: TaskReason) {
        self.note = note;
        self.reason = Some(reason);
    }

    pub(crate) fn description_name(&self) -> &str {
        self.text.as_deref().unwrap_or("description")
    }

    /// Returns how long it is until a day after its start time, if it has one.
    pub(crate) fn key_time_left(&self, wall: WallMs) -> u64 {
        let ends_at = self.not_before.map_or(0, |start| start + limits::KEY_TTL);
        ends_at.saturating_sub(wall).min(limits::DURATION)
    }

    /// Returns whether its idempotency key still finds it, however old that is.
    pub(crate) fn holds_key(&self, name: &str, wall: WallMs) -> bool {
        self.key.as_deref() == Some(name) && (!self.status.is_final() || self.key_time_left(wall) > 0)
    }

    /// Returns whether claims without tags skip it, because it's meant for its definition's handler.
    #[must_use]
    pub fn needs_tag(&self) -> bool {
        // Once an edit has removed the tag, that handler can't find it either.
        self.definition.as_ref().is_some_and(|name| self.tags.contains(name))
    }

    /// Returns the task's sort key in a queue: highest priority first, then first in, first out.
    #[must_use]
    pub fn order(&self) -> String {
        format!("{}{}", 5u8.saturating_sub(self.priority), pad(self.seq))
    }
}

impl TaskStatus {
    /// Returns the counter for tasks with this status.
    #[doc(hidden)]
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

/// Returns the tags whose queues a waiter belongs in. With no tags, that's the empty tag, which matches any task.
fn queue_tags(tags: &[String]) -> impl Iterator<Item = &str> {
    let wildcard = tags.is_empty().then_some("");
    wildcard.into_iter().chain(tags.iter().map(String::as_str))
}

impl Record for TaskRecord {
    const TABLE: Table = Table::Task;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        let order = self.order();
        if self.status == TaskStatus::Pending {
            let required = join_words(&self.requires);
            for tag in std::iter::once("").chain(self.tags.iter().map(String::as_str)) {
                out.push(index::ready(tag, &required, &order, key));
            }
        } else {
            out.push(index::status(self.status.word(), &order, key));
        }

        if self.status.is_final()
            && let Some(at) = self.completed_at
        {
            out.push(index::finished(Table::Task, at, key));
        }
        if let Some(session) = &self.session {
            out.push(index::owned(session.as_str(), Table::Task, key));
        }

        if self.search.is_some() {
            // An unfinished search for a waiter is due immediately.
            out.push(index::due(0, Table::Task, key));
        } else if let Some(at) = self.offer.or(self.deadline) {
            out.push(index::due(at, Table::Task, key));
        }
        if let Some(at) = self.dependents_due {
            out.push(index::due(at, Table::Dependency, key));
        }

        if self.status == TaskStatus::Scheduled {
            match (self.retry_at, self.not_before) {
                // A retry delay is only ever set once the start time has passed.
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
    /// A request that's waiting for a task.
    ///
    /// `capabilities` is a sorted copy of the agent's capabilities at the time of the request. `offered` is a task that
    /// it has been offered and must confirm, and `away` means that it missed an offer. In both cases, it's no longer in
    /// any queue.
    TaskTicketRecord {
        seq: u64, session: Id, agent: String, name: String, tags: Vec<String>, capabilities: Vec<String>, since: WallMs;
        lease: u64, deadline: LeaseMs, offered: String, away: bool, fallback: u64;
        default_attempts: u32
    }
}

impl TaskTicketRecord {
    /// Returns whether the request can be offered a task that becomes ready.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.offered.is_none() && self.away != Some(true)
    }
}

impl Record for TaskTicketRecord {
    const TABLE: Table = Table::TaskTicket;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::owned(self.session.as_str(), Table::TaskTicket, key));

        if self.is_queued() {
            let capabilities = join_words(&self.capabilities);
            for tag in queue_tags(&self.tags) {
                // This lets a task with no requirements find the longest-waiting claim in a single scan.
                out.push(index::wanted(tag, "", self.seq, key));
                if !capabilities.is_empty() {
                    out.push(index::wanted(tag, &capabilities, self.seq, key));
                }
            }
        }

        // An offer that arrives just before the timeout still counts.
        if self.offered.is_none()
            && let Some(at) = self.deadline
        {
            out.push(index::due(at, Table::TaskTicket, key));
        }
    }

    fn count(&self, counts: &mut Counts, sign: i64) {
        if self.is_queued() {
            counts.task_waiters += sign;
        }
    }
}

record! {
    /// A failed or lost attempt.
    FailedAttemptRecord {
        /// When it failed.
        at: WallMs,
        /// The attempt number.
        attempt: u32,
        /// Why it failed.
        reason: String;
        /// Whether the worker was lost, as opposed to reporting the failure itself.
        crashed: bool,
        /// The agent's key.
        agent: String,
        /// The agent's name.
        name: String
    }
}

impl FailedAttemptRecord {
    /// Returns the key of a task's failed attempt. Numbers start at 1.
    #[must_use]
    pub fn key(task: &str, number: u32) -> String {
        format!("{task}/{number}")
    }
}

impl Record for FailedAttemptRecord {
    const TABLE: Table = Table::FailedAttempt;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

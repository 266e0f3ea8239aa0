//! Stored records for tasks.

use std::borrow::Cow;

use super::facts::flow::group_tag;
use super::facts::import::Fingerprint;
use super::{Backoff, Issue, Membership, TaskEnding, TaskReason, TaskStatus, Wait};
use crate::ids::{Id, Ticket, Token};
use crate::limits;
use crate::lock::LockPath;
use crate::op::Blob;
use crate::table::{Counts, Entry, Record, Table, index, join_words, pad, record};
use crate::time::{LeaseMs, WallMs};

record! {
    /// A task. The fields from `token` to `claimed_at` are set while it's claimed.
    ///
    /// Every change copies the record into the event log, so anything large belongs in a blob. The rules for a feature
    /// only run if the task has one of that feature's rare fields.
    #[derive(Default)]
    TaskRecord {
        /// Its status.
        status: TaskStatus,
        /// Its priority, from 1 to 5.
        priority: u8,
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
        /// Its ID.
        id: Id,
        /// A one-line title.
        title: String,
        /// Its position among tasks with the same priority.
        seq: u64,
        /// When it was created.
        created_at: WallMs;
        /// The claim's fencing token.
        token: Token,
        /// The claiming session.
        session: Id,
        /// The claiming agent's key. A finished task keeps the one from its last claim.
        agent: String,
        /// The claiming agent's name. A finished task keeps the one from its last claim.
        name: String,
        /// The claim's ticket, which is used to notify the holder when it loses the claim.
        ticket: Ticket,
        /// When it was claimed.
        claimed_at: WallMs,
        /// When it finished.
        completed_at: WallMs,
        /// The name of the definition that built it.
        definition: String,
        /// The size of its input in bytes, if it has one.
        #[doc(hidden)]
        input_size: u32,
        /// Whether it has a result blob.
        has_result: bool,
        /// Whether each claim sets `max_attempts`.
        has_default_attempts: bool;

        // Claims and retries.

        /// The lease for claims that don't set their own, in milliseconds.
        lease: u64,
        /// The claim's deadline on the [lease clock](crate::time). For a real time, use
        /// [`Task::deadline_at`](super::Task::deadline_at()).
        deadline: LeaseMs,
        /// The deadline for confirming the claim. Only set until it's confirmed.
        offer: LeaseMs,
        /// The index position to resume from. Only set while the task has yet to be offered to waiting claims.
        search: String,
        /// The delays between retries. If `None`, the default applies.
        backoff: Backoff,
        /// The earliest wall time at which it can be claimed.
        not_before: WallMs,
        /// When it will be retried after a failure, on the [lease clock](crate::time). For a real time, use
        /// [`Task::next_attempt_at`](super::Task::next_attempt_at()).
        retry_at: LeaseMs,
        /// The same time on the wall clock, if it's the end of a long delay.
        #[doc(hidden)]
        retry_wall: WallMs,
        /// When it last began to wait for a worker, unless that was when it was created.
        #[doc(hidden)]
        ready_since: WallMs,
        /// The number of records it has for failed and lost attempts.
        failed_attempts: u32,
        /// The paths that the work will change, sorted. A task without any is always claimed in queue order.
        touches: Vec<LockPath>,
        /// How many times a claim has skipped it for a newer task, because these paths were in use.
        passed_over: u32,

        // Texts.

        /// The last error.
        error: String,
        /// Why it was snoozed, handed over or settled. In a [`Task`](super::Task), it's what the task is waiting for if
        /// there's anything, and it falls back on `progress`.
        note: String,
        /// The last progress note, which lasts through waits and retries.
        progress: String,
        /// The last reported progress, as a percentage.
        percent: u8,
        /// What its note, error or title stands for. Read it through [`TaskRecord::facts`].
        #[doc(hidden)]
        reason: TaskReason,
        /// Whether it has a description blob.
        has_description: bool,
        /// The name of the blob that holds its description, if that has been edited.
        text: String,
        /// The ID that its input and its unedited description are stored under, if it's a queued rerun. Each request
        /// that's merged into it brings a new one.
        #[doc(hidden)]
        input_id: Id,
        /// Whether its handler returned a result that was too large to store.
        #[doc(hidden)]
        is_result_lost: bool,
        /// The headers that identify its creator's span, as a JSON object.
        #[doc(hidden)]
        trace_context: String,

        // Keys and reruns.

        /// The idempotency key it was created with.
        key: String,
        /// Whether an import has made that key up.
        #[doc(hidden)]
        is_key_generated: bool,
        /// Set until its first claim, but only where that matters: for a queued rerun, or a cleanup that was delayed.
        #[doc(hidden)]
        is_unclaimed: bool,
        /// The short ID of the task with the same key that it has had to wait for.
        #[doc(hidden)]
        predecessor: String,
        /// The short ID of the latest task that has waited for this one in that way.
        #[doc(hidden)]
        successor: String,
        /// The short ID of the latest rerun that has taken its key, unless it had completed by then.
        #[doc(hidden)]
        superseded_by: String,

        // Imports.

        /// The issue it comes from.
        issue: Issue,
        /// Its plan's item, as the last import saw it.
        #[doc(hidden)]
        fingerprint: Box<Fingerprint>,

        // Dependencies.

        /// Whether it depends on other tasks.
        has_dependencies: bool,
        /// The number of dependencies that haven't completed yet.
        waits_for: u32,
        /// How many of those finished without completing. The task stays blocked unless they're retried.
        lost: u32,
        /// Whether any task has ever depended on it.
        #[doc(hidden)]
        has_dependents: bool,
        /// Set while some dependents haven't yet been updated with this task's status.
        dependents_due: LeaseMs,

        // Groups and pauses.

        /// The group that it was created in.
        #[doc(hidden)]
        membership: Membership,
        /// Whether it's waiting for a place in that group.
        #[doc(hidden)]
        is_in_line: bool,
        /// The tag whose pause has moved it aside.
        #[doc(hidden)]
        paused_by: String,

        // Workflows.

        /// The short ID of the task whose subtask it is.
        #[doc(hidden)]
        parent: String,
        /// The name of that task's step.
        #[doc(hidden)]
        parent_step: String,
        /// Whether it has ever had a saved step or a call log.
        #[doc(hidden)]
        has_history: bool,
        /// The wait at which its handler has stopped.
        #[doc(hidden)]
        wait: Wait,
        /// The topics on which a message ends that wait, or another one that's open beside it.
        #[doc(hidden)]
        wait_topics: Vec<String>,
        /// How many messages it has been sent.
        #[doc(hidden)]
        messages_sent: u32,
        /// Whether it's a *chat*: a task that has been sent a message by its key, or has taken over from one.
        #[doc(hidden)]
        is_chat: bool,
        /// How many messages it has finished without reading, if it's a chat and no other task has taken them.
        #[doc(hidden)]
        unread: u32,
        /// Names the blob with the state that its handler has set.
        #[doc(hidden)]
        state_id: Id,
        /// Set once pruning has begun to delete its steps, if that takes several transactions.
        #[doc(hidden)]
        is_being_deleted: bool,

        // Cleanups.

        /// The tag of its cleanup tasks.
        #[doc(hidden)]
        cleanup: String,
        /// How many attempts they get, unless that's the default.
        #[doc(hidden)]
        cleanup_attempts: u32,
        /// The short ID of the latest one.
        #[doc(hidden)]
        last_cleanup: String,
        /// The token of the claim that was cancelled, if that cleanup was delayed so that its run could stop.
        #[doc(hidden)]
        stopping: Token,
        /// The ending that it cleans up after, if it's a cleanup task.
        #[doc(hidden)]
        ending: Box<TaskEnding>,
        /// Whether the ended task's group is waiting for this cleanup.
        #[doc(hidden)]
        holds_group: bool,
        /// The ID that its handler sees, once it has started afresh after its work was undone. It's a longer prefix of
        /// its full ID, with one more digit each time.
        #[doc(hidden)]
        renewed_id: String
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
        self.set_reason(reason);
    }

    pub(crate) fn set_reason(&mut self, reason: TaskReason) {
        self.reason = (reason != TaskReason::Plain).then_some(reason);
    }

    pub(crate) fn end_wait(&mut self) {
        self.wait = None;
        self.wait_topics = None;
    }

    /// Returns the name of its input's blob.
    pub(crate) fn input_blob(&self) -> String {
        Blob::name("task", self.input_id.as_ref().unwrap_or(&self.id), "input")
    }

    /// Returns the name of its state's blob.
    pub(crate) fn state_blob(&self) -> Option<String> {
        Some(Blob::name("task", &self.id, self.state_id.as_ref()?.as_str()))
    }

    /// Returns the sequence number that it was created with. Its own changes whenever its group admits it.
    #[doc(hidden)]
    #[must_use]
    pub fn created_seq(&self) -> u64 {
        self.membership.as_ref().map_or(self.seq, |member| member.seq)
    }

    /// Returns when it last became ready.
    #[doc(hidden)]
    #[must_use]
    pub fn ready_time(&self) -> WallMs {
        self.created_at.max(self.ready_since.max(self.not_before).unwrap_or(0))
    }

    /// Lists the tags by which filters, pauses and claims find it: its own, and one that stands for its group.
    pub(crate) fn selectors(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let group = self.membership.iter().map(|member| group_tag(&member.group).into());
        self.tags.iter().map(Cow::from).chain(group)
    }

    /// Returns whether a filter, a pause or a claim for this tag finds it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_selected_by(&self, tag: &str) -> bool {
        self.selectors().any(|own| own == tag)
    }

    /// Returns the name of its description's blob.
    pub(crate) fn description_blob(&self) -> String {
        match &self.text {
            Some(edited) => Blob::name("task", &self.id, edited),
            None => Blob::name("task", self.input_id.as_ref().unwrap_or(&self.id), "description"),
        }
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
        rank(self.priority, self.seq)
    }

    /// Adds the entries for where it is: in the queues, with a session, or in its state's list.
    fn add_places(&self, key: &str, out: &mut Vec<Entry>) {
        let order = self.order();
        if let Some(session) = &self.session {
            out.push(index::owned(session.as_str(), Table::Task, key));
            if self.touches.is_some() {
                out.push(index::touching(&order, key));
            }
        } else if self.status == TaskStatus::Pending {
            let required = join_words(&self.requires);
            let prefix = if self.needs_tag() { index::FOR_DEFINITION } else { "" };
            out.push(index::ready(index::ANY_TAG, &[prefix, &required].concat(), &order, key));
            out.extend(self.selectors().map(|tag| index::ready(&tag, &required, &order, key)));
        } else {
            out.push(index::status(self.status.word(), &order, key));
        }

        if let Some(at) = self.completed_at {
            out.push(index::finished(Table::Task, at, key));
            out.extend(self.unread.map(|_| index::unread(at, key)));
        }
        if let Some(tag) = &self.paused_by {
            out.push(index::paused(tag, &order, key));
        }
        if self.facts().is_parked() {
            out.push(index::parked(key));
        }
    }

    fn add_group_entries(&self, key: &str, out: &mut Vec<Entry>) {
        if let Some(member) = &self.membership {
            if !self.status.is_final() || (member.replaces && self.status.has_failed()) {
                out.push(index::open(&member.group, member.seq, key));
            }
            if self.is_in_line.is_some() {
                // A line is sorted like the queue, except that priorities mustn't change the order of ordered tasks.
                let priority = if member.is_ordered() {
                    limits::PRIORITY
                } else {
                    self.priority
                };
                out.push(index::in_line(&member.group, &rank(priority, member.seq), key));
            }
        }
        if self.holds_group.is_some()
            && let Some(group) = self.ending.as_ref().and_then(|ending| ending.group.as_ref())
        {
            out.push(index::holding_group(group, key));
        }
    }
}

fn rank(priority: u8, seq: u64) -> String {
    let mut rank = String::with_capacity(24);
    rank.push(char::from(b'0' + 5u8.saturating_sub(priority)));
    rank + &pad(seq)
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
        self.add_places(key, out);
        self.add_group_entries(key, out);
        out.extend(
            self.selectors()
                .map(|tag| index::with_tag(&tag, self.created_seq(), key)),
        );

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
        lease: u64, deadline: LeaseMs, offered: String, away: bool, fallback: u64,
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
        name: String,
        /// Whether it counts as a crash although its worker was still alive, because its lease had ended.
        is_timeout: bool
    }
}

/// Why an attempt was lost, if its lease expired under a live worker. `lua/retries.lua` has the same text.
pub(crate) const TIMED_OUT: &str = "timed out: its lease ended while it was still running";

impl FailedAttemptRecord {
    /// Returns whether the attempt counts as a crash, although its worker was still alive when its lease expired.
    #[must_use]
    pub fn has_timed_out(&self) -> bool {
        self.is_timeout.is_some()
    }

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

//! The tables, and the index entries derived from their records.
//!
//! Every backend stores the same things: *records* by table and key, one ordered set of *index entries*, one small
//! [`State`](crate::record::State), and an event log. An entry is a byte string of NUL-separated parts, and the index
//! is sorted by those bytes. A record's entries are a pure function of the record ([`Record::entries`]), so indexes
//! can't drift: a transaction writes records, and the entries follow. (The layout is modeled on FoundationDB's layers.)

use core::fmt;
use std::ops::Deref;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::string_enum::string_enum;

pub mod index;
mod shape;

pub use shape::Shape;
pub(crate) use shape::{RecordEncoder, array_header, read_rare_fields, record, required_field};

string_enum! {
    /// The tables.
    #[derive(Hash, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    Table::name, ALL {
        /// Agents, by short ID.
        Agent = "agent",
        /// Sessions, by ID.
        Session = "session",
        /// Heartbeats, by session. Events don't include them.
        Pulse = "pulse",
        /// Locks, by number.
        Lock = "lock",
        /// Requests waiting for locks, by ticket.
        LockTicket = "lock_ticket",
        /// Freed paths whose waiters still have to be checked, by number.
        Handover = "handover",
        /// Tasks, by short ID.
        Task = "task",
        /// Requests waiting for tasks, by ticket.
        TaskTicket = "task_ticket",
        /// Failed and lost attempts, by task and number.
        FailedAttempt = "failed_attempt",
        /// What tasks depend on, by dependency and dependent.
        Dependency = "dependency",
        /// Groups that have tasks under way, by name.
        Group = "group",
        /// Saved steps, by task, kind and name.
        Step = "step",
        /// Messages to tasks, by task and number.
        Letter = "letter",
        /// Open waits for approvals and subtasks, by task, kind and name.
        Wait = "wait",
        /// What's left of the imported tasks that were completed and then pruned, by ID.
        PrunedImport = "pruned_import",
        /// Threads, by short ID.
        Thread = "thread",
        /// Messages, by thread and number.
        Message = "message",
        /// Approvals, by short ID.
        Approval = "approval",
        /// Audit entries, by sequence number.
        Audit = "audit",
        /// Seals of audit entries, by run.
        Seal = "seal",
        /// Idempotency keys, and the small records that have no table of their own, by kind and name.
        Key = "key",
        /// Clients with replay slots, by client.
        Client = "client",
        /// Replay slots, by client and slot.
        Ring = "ring",
        /// Inbox read marks, by `agent:<name>` or `human:<name>`.
        Inbox = "inbox",
    }
}

impl Table {
    /// Looks up a table by name. Returns `None` if this version doesn't know it.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.name() == name)
    }

    /// Returns whether its records are bookkeeping, which isn't worth showing in a list of an event's changes.
    #[must_use]
    pub fn is_internal(self) -> bool {
        matches!(
            self,
            Self::Ring
                | Self::Client
                | Self::Key
                | Self::Group
                | Self::Step
                | Self::Letter
                | Self::Wait
                | Self::PrunedImport
        )
    }

    /// Returns whether almost every transaction reads from this table. A backend may store such tables together.
    #[must_use]
    pub fn is_hot(self) -> bool {
        matches!(self, Self::Pulse | Self::Client | Self::Ring)
    }
}

/// A persisted record: where it lives and what is derived from it.
pub trait Record: Shape + DeserializeOwned + Clone + PartialEq + fmt::Debug + 'static {
    /// The table.
    const TABLE: Table;

    /// Adds this record's index entries to `out`.
    fn entries(&self, key: &str, out: &mut Vec<Entry>);

    /// Adds this record's contribution to the counters, multiplied by `sign`.
    fn count(&self, _counts: &mut Counts, _sign: i64) {}
}

/// Counters derived from records, so that counting costs nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each field counts what it is named after")]
pub struct Counts {
    pub blocked: i64,
    pub scheduled: i64,
    pub pending: i64,
    pub claimed: i64,
    pub in_progress: i64,
    pub completed: i64,
    pub failed: i64,
    pub cancelled: i64,
    pub dead: i64,
    pub sessions: i64,
    pub locks: i64,
    pub lock_waiters: i64,
    /// Subtrees that are held or waited for. While there are none, locking a file skips the search for subtrees above
    /// it.
    #[serde(default)]
    pub subtrees: i64,
    /// Waiting claims that a task could be handed to.
    pub task_waiters: i64,
    /// Dependencies that aren't done. While there are none, finishing a task skips the search for dependents.
    #[serde(default)]
    pub dependencies: i64,
    pub threads: i64,
    pub approvals: i64,
    /// Pending tasks that require capabilities. While there are none, a claim only checks one queue per tag.
    #[serde(default)]
    pub demanding: i64,
    /// Resolved threads.
    #[serde(default)]
    pub resolved: i64,
    /// Decided approvals.
    #[serde(default)]
    pub decided: i64,
    /// Sessions that have ended.
    #[serde(default)]
    pub ended: i64,
}

impl Counts {
    /// Counts a table's finished records. Returns 0 for a table whose records never finish.
    #[must_use]
    pub fn finals(&self, table: Table) -> u64 {
        let count = match table {
            Table::Task => self.completed + self.failed + self.cancelled + self.dead,
            Table::Thread => self.resolved,
            Table::Approval => self.decided,
            Table::Session => self.ended,
            _ => 0,
        };
        u64::try_from(count).unwrap_or(0)
    }
}

/// A record with its key, as reads return it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyed<R> {
    /// The record's key.
    pub key: String,
    /// The record.
    pub record: R,
}

impl<R> Deref for Keyed<R> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.record
    }
}

/// An index entry, or one bound of a range of entries.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry(pub Vec<u8>);

impl Entry {
    /// Joins parts into an entry. The parts must not contain NUL.
    #[must_use]
    pub fn of(parts: &[&str]) -> Self {
        Self(parts.join("\0").into_bytes())
    }

    /// Splits an entry into its parts. The result is empty if the entry isn't valid UTF-8.
    #[must_use]
    pub fn parts(&self) -> Vec<&str> {
        std::str::from_utf8(&self.0)
            .map(|text| text.split('\0').collect())
            .unwrap_or_default()
    }

    /// Returns the last part, which by convention is the record's key.
    #[must_use]
    pub fn key(&self) -> &str {
        let last = self.0.rsplit(|&byte| byte == 0).next().unwrap_or_default();
        std::str::from_utf8(last).unwrap_or_default()
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.escape_ascii())
    }
}

/// A half-open range of entries, which includes `from` and excludes `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The inclusive lower bound.
    pub from: Vec<u8>,
    /// The exclusive upper bound.
    pub to: Vec<u8>,
}

impl Range {
    /// Returns the range of all entries that start with these parts and have at least one more.
    #[must_use]
    pub fn under(parts: &[&str]) -> Self {
        let from = format!("{}\0", parts.join("\0")).into_bytes();
        let mut to = from.clone();
        // The range starts at the NUL after the last part, so the next byte value is past all of it.
        if let Some(last) = to.last_mut() {
            *last = 1;
        }
        Self { from, to }
    }

    /// Narrows a range to what follows `entry`. This lets a listing resume no matter what was added or removed since.
    #[must_use]
    pub fn after(mut self, entry: &Entry) -> Self {
        self.from = entry.0.clone();
        self.from.push(0);
        self
    }

    pub(crate) fn contains(&self, entry: &Entry) -> bool {
        self.from <= entry.0 && entry.0 < self.to
    }
}

/// Formats a number as an index part, zero-padded so that byte order matches numeric order.
#[must_use]
pub fn pad(number: u64) -> String {
    // This is several times as fast as `format!`.
    const ZEROS: &str = "0000000000000000";
    let mut buffer = fmt::NumBuffer::new();
    let digits = number.format_into(&mut buffer);
    [&ZEROS[digits.len().min(ZEROS.len())..], digits].concat()
}

/// Joins sorted words into one index part. The separator is safe because words have no control characters, and a list
/// sorts before any list that it's a prefix of.
#[must_use]
pub fn join_words(list: &[String]) -> String {
    list.join("\x1f")
}

/// The inverse of [`join_words`].
#[must_use]
pub fn split_words(part: &str) -> Vec<&str> {
    if part.is_empty() {
        Vec::new()
    } else {
        part.split('\x1f').collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_under_contains_only_children() {
        let range = Range::under(&["path", "src"]);
        let inside = index::path("src", "h", 3, "x");
        let sibling = index::path("src2", "h", 3, "x");
        assert!(range.contains(&inside));
        assert!(!range.contains(&sibling));
    }

    #[test]
    fn table_names_round_trip() {
        for table in Table::ALL {
            assert_eq!(Table::parse(table.name()), Some(table));
        }
    }
}

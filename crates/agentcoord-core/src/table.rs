//! The tables of the store and the index entries derived from their records.
//!
//! Storage is the same everywhere: *records* by table and key, one ordered set of *index entries*, one small
//! [`State`](crate::record::State), and a log of events. An entry is a byte string of parts joined by NUL; its order is
//! the order of the index. Which entries a record has is a pure function of the record ([`Record::entries`]), so
//! indexes cannot drift: a step writes records, the entries follow. (The layout idea is that of FoundationDB's layers.)

use std::fmt;
use std::ops::Deref;

use crate::words::words;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub mod index;
mod shape;

pub use shape::Shape;
pub(crate) use shape::{Fields, head, record, required};

words! {
    /// The tables.
    #[derive(Hash, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    Table::name, ALL {
        /// Agents, by short id.
        Agent = "agent",
        /// Sessions, by id.
        Session = "session",
        /// Signs of life, by session. Not part of events.
        Pulse = "pulse",
        /// Locks, by number.
        Lock = "lock",
        /// Requests queueing for locks, by ticket.
        LockTicket = "lock_ticket",
        /// Freed paths with waiters that are still to be looked at, by number.
        Handover = "handover",
        /// Tasks, by short id.
        Task = "task",
        /// Requests waiting for tasks, by ticket.
        TaskTicket = "task_ticket",
        /// Failed and lost attempts, by task and number.
        FailedAttempt = "failed_attempt",
        /// What tasks depend on, by dependency and dependent.
        Dependency = "dependency",
        /// Threads, by short id.
        Thread = "thread",
        /// Messages, by thread and number.
        Message = "message",
        /// Approvals, by short id.
        Approval = "approval",
        /// Audit entries, by sequence number.
        Audit = "audit",
        /// Seals of audit entries, by run.
        Seal = "seal",
        /// User-level idempotency keys, by noun and key.
        Key = "key",
        /// Clients with replay slots, by client.
        Client = "client",
        /// Replay slots, by client and slot.
        Ring = "ring",
        /// Read marks of inboxes, by `agent:<name>` or `human:<name>`.
        Inbox = "inbox",
    }
}

impl Table {
    /// Finds the table of a name; none for a table that this version does not know.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|t| t.name() == name)
    }

    /// Checks whether almost every step reads records of this table. An engine may keep such tables together.
    #[must_use]
    pub fn is_hot(self) -> bool {
        matches!(self, Self::Pulse | Self::Client | Self::Ring)
    }
}

/// A persisted record: where it lives and what is derived from it.
pub trait Record: Shape + DeserializeOwned + Clone + PartialEq + fmt::Debug {
    /// The table.
    const TABLE: Table;

    /// Adds the index entries of this record to `out`.
    fn entries(&self, key: &str, out: &mut Vec<Entry>);

    /// Adds this record to the counters, times `sign`.
    fn count(&self, _counts: &mut Counts, _sign: i64) {}
}

/// Counters derived from records, so that counting costs nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "task states, and what the names say")]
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
    /// Subtrees that are held or waited for. Without any, a file needs no search for subtrees above it.
    #[serde(default)]
    pub subtrees: i64,
    /// Claims to which a task may be handed.
    pub task_waiters: i64,
    /// Dependencies that are not done. Without any, the end of a task needs no search for dependents.
    #[serde(default)]
    pub dependencies: i64,
    pub threads: i64,
    pub approvals: i64,
    /// Pending tasks that require something; while there are none, a claim looks at one queue a tag.
    #[serde(default)]
    pub demanding: i64,
    /// Threads that are resolved.
    #[serde(default)]
    pub resolved: i64,
    /// Approvals that are decided.
    #[serde(default)]
    pub decided: i64,
    /// Sessions that have ended.
    #[serde(default)]
    pub ended: i64,
}

impl Counts {
    /// Counts the final records of a table; 0 for a table without any.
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
    /// The key of the record.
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

/// An index entry, or a bound of a range of them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Entry(pub Vec<u8>);

impl Entry {
    /// Joins parts to an entry. None of them may contain a NUL.
    #[must_use]
    pub fn of(parts: &[&str]) -> Self {
        Self(parts.join("\0").into_bytes())
    }

    /// Splits an entry into its parts; none when it is no UTF-8.
    #[must_use]
    pub fn parts(&self) -> Vec<&str> {
        std::str::from_utf8(&self.0)
            .map(|s| s.split('\0').collect())
            .unwrap_or_default()
    }

    /// Finds the last part: by convention the key of the record.
    #[must_use]
    pub fn key(&self) -> &str {
        self.parts().last().copied().unwrap_or_default()
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.escape_ascii())
    }
}

/// A half-open range of entries: `from` included, `to` excluded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// First entry.
    pub from: Vec<u8>,
    /// First entry beyond.
    pub to: Vec<u8>,
}

impl Range {
    /// Makes the range of all entries that begin with these parts and have at least one part more.
    #[must_use]
    pub fn under(parts: &[&str]) -> Self {
        let from = format!("{}\0", parts.join("\0")).into_bytes();
        let mut to = from.clone();
        // The range begins with the NUL after the last part, so the next byte is beyond all of it.
        if let Some(last) = to.last_mut() {
            *last = 1;
        }
        Self { from, to }
    }

    /// Cuts a range to what follows an entry. A listing goes on with it, whatever was added or removed meanwhile.
    #[must_use]
    pub fn after(mut self, entry: &Entry) -> Self {
        self.from = entry.0.clone();
        self.from.push(0);
        self
    }
}

/// Writes a number as a part: decimal, padded so that byte order is number order.
#[must_use]
pub fn pad(number: u64) -> String {
    format!("{number:016}")
}

/// Joins sorted words into one index part. Words have no control characters, so the separator is safe, and a list sorts
/// before the lists that it begins.
#[must_use]
pub fn words(list: &[String]) -> String {
    list.join("\x1f")
}

/// Splits what [`words`] has joined.
#[must_use]
pub fn unwords(part: &str) -> Vec<&str> {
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
    fn range_under_holds_children_only() {
        let range = Range::under(&["path", "src"]);
        let inside = index::path("src", "h", 3, "x");
        let sibling = index::path("src2", "h", 3, "x");
        assert!(range.from <= inside.0 && inside.0 < range.to);
        assert!(!(range.from <= sibling.0 && sibling.0 < range.to));
    }

    #[test]
    fn table_names_round_trip() {
        for table in Table::ALL {
            assert_eq!(Table::parse(table.name()), Some(table));
        }
    }
}

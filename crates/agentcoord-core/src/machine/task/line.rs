//! The lines in which groups and pauses hold tasks back.
//!
//! A task in a line is `Blocked`, so claims never see it, however long the line is, and earlier releases leave it alone.
//! Its position is a record that never expires, which the index sorts by name.

use crate::engine::LEADER;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::Entry;
use crate::task::{Hold, TaskStatus};
use crate::time::{LeaseMs, NEVER};

pub(super) struct Line {
    hold: Hold,
    folder: String,
}

impl Line {
    /// `name` is a group's name or a paused tag.
    pub(super) fn new(hold: Hold, name: &str) -> Self {
        let folder = hold.folder(name);
        Self { hold, folder }
    }

    fn position(&self, rank: &str, key: &str) -> String {
        KeyKind::Position.key(format_args!("{}/{rank}/{key}", self.folder))
    }

    /// Stores a task as waiting in this line. The lowest rank comes first.
    pub(super) fn add(
        &self,
        txn: &mut Transaction<'_>,
        rank: &str,
        key: &str,
        mut task: TaskRecord,
    ) -> TransactionResult<()> {
        task.status = TaskStatus::Blocked;
        task.set_note(Some(self.hold.note().to_owned()));
        task.search = None;

        txn.put(&self.position(rank, key), &marker(NEVER))?;
        txn.put(key, &task)
    }

    /// Deletes a task's position, if it has one.
    pub(super) fn remove(&self, txn: &mut Transaction<'_>, rank: &str, key: &str) -> TransactionResult<()> {
        txn.delete_if_stored::<KeyRecord>(&self.position(rank, key)).map(drop)
    }

    /// Lists the first positions.
    pub(super) fn front(&self, txn: &mut Transaction<'_>, limit: usize) -> TransactionResult<Vec<Entry>> {
        txn.scan(&KeyKind::Position.entries_under(&self.folder), limit)
    }

    /// Deletes a position, and returns its task for the caller to store. There's none if an earlier release has
    /// cancelled the task, which leaves its position behind.
    pub(super) fn take(
        &self,
        txn: &mut Transaction<'_>,
        position: &Entry,
    ) -> TransactionResult<Option<(String, TaskRecord)>> {
        txn.delete::<KeyRecord>(position.key())?;

        let (_, key) = position.key().rsplit_once('/').unwrap_or_default();
        let task = txn.get::<TaskRecord>(key)?;
        let held = task.filter(|task| task.facts().hold() == Some(self.hold));
        Ok(held.map(|task| (key.to_owned(), TaskRecord { note: None, ..task })))
    }
}

/// Has the next transaction continue moving the tasks with this tag into or out of their line.
pub(super) fn sweep_later(txn: &mut Transaction<'_>, tag: &str) -> TransactionResult<()> {
    // The leader is asleep until the next deadline that it knew about.
    txn.wake(LEADER);
    txn.put(&KeyKind::Sweep.key(tag), &marker(0))
}

pub(super) fn marker(expires: LeaseMs) -> KeyRecord {
    KeyRecord {
        key: String::new(),
        digest: String::new(),
        expires,
    }
}

//! The lines in which groups and pauses hold tasks back.
//!
//! A task in a line is `Blocked`, so claims never see it, however long the line is. Its record says which line it's in,
//! and the index sorts each line.

use crate::engine::LEADER;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::TaskStatus;
use crate::time::LeaseMs;

/// Stores a task that has just been put in a line.
pub(super) fn hold_back(txn: &mut Transaction<'_>, key: &str, mut task: TaskRecord) -> TransactionResult<()> {
    task.status = TaskStatus::Blocked;
    task.set_note(None);
    task.search = None;
    txn.put(key, &task)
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

//! Finds the tasks that their groups may not list, because they're older than the [`HistoryStart`].
//!
//! [`HistoryStart`]: crate::task::HistoryStart

use crate::table::{Range, index};
use crate::task::{TaskRecord, TaskStatus};

/// Returns the parts of the states' lists that have the tasks with a lower sequence number: one for each priority.
pub(crate) fn ranges_before(seq: u64, statuses: &[TaskStatus]) -> impl Iterator<Item = Range> {
    let statuses = if seq == 0 { &[] } else { statuses };
    let bound = |status: &TaskStatus, priority, seq| {
        let task = TaskRecord {
            priority,
            seq,
            ..TaskRecord::default()
        };
        index::status(status.word(), &task.order(), "").0
    };

    statuses.iter().flat_map(move |status| {
        (1..=5).map(move |priority| Range {
            from: bound(status, priority, 0),
            to: bound(status, priority, seq),
        })
    })
}

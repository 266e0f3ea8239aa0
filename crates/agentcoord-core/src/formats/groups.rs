//! Finds the tasks that a group or a tag may not list, because they're older than the [`HistoryStart`] or the
//! [upgrade](crate::record::State::upgrade_seq).
//!
//! [`HistoryStart`]: crate::task::HistoryStart

use crate::table::{Range, index};
use crate::task::{TaskRecord, TaskStatus};

/// Returns the parts of the states' lists that have the tasks with a lower sequence number: one for each priority, in
/// order.
pub(crate) fn ranges_before(seq: u64, statuses: &[TaskStatus]) -> impl Iterator<Item = Range> {
    let statuses = if seq <= 1 { &[] } else { statuses };
    let bound = |status: &TaskStatus, priority, seq| {
        let task = TaskRecord {
            priority,
            seq,
            ..TaskRecord::default()
        };
        index::status(status.word(), &task.order(), "").0
    };

    statuses.iter().flat_map(move |status| {
        (1..=5).rev().map(move |priority| Range {
            from: bound(status, priority, 0),
            to: bound(status, priority, seq),
        })
    })
}

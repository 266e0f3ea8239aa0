//! Lets a claim without tags get past the tasks of definitions. `lua/choice.lua` has the same functions.
//!
//! Releases have to agree on the index, so those tasks are in the queue of all tasks, and only their records tell them
//! apart. To read each of a backlog's records only once, claims store how far they've come.

use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::table::{Entry, join_words};
use crate::task::SkippedTasks;

fn section_name(task: &TaskRecord) -> String {
    format!("{}/{}", task.priority, join_words(&task.requires))
}

/// Returns the task that a `ready` entry stands for, if a claim without tags has to skip it.
pub(super) fn find_skipped(txn: &mut Transaction<'_>, entry: &Entry) -> TransactionResult<Option<TaskRecord>> {
    Ok(txn.get::<TaskRecord>(entry.key())?.filter(TaskRecord::needs_tag))
}

/// Returns where a search continues after a task. `skips` counts the tasks that no earlier search has covered.
pub(super) fn skip_past(
    txn: &mut Transaction<'_>,
    mut task: TaskRecord,
    skips: &mut usize,
) -> TransactionResult<Entry> {
    let name = section_name(&task);
    // A few tasks aren't worth a record.
    let is_backlog = *skips >= limits::TASKS_COMPARED;
    let mut known = SkippedTasks::default();
    if is_backlog {
        known = txn.get_typed(&name)?.unwrap_or_default();
    }

    if known.next_seq <= task.seq {
        *skips += 1;
        known.next_seq = task.seq + 1;
        if is_backlog {
            txn.put_typed(&name, &known, txn.now + limits::SKIPPED_TTL)?;
        }
    }

    task.seq = known.next_seq;
    Ok(Entry::of(&["ready", "", &join_words(&task.requires), &task.order()]))
}

/// Makes sure that no search skips a task that has just become ready.
pub(super) fn rewind_to(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    // The newest task is at the back.
    if task.needs_tag() || task.seq == txn.state.seq {
        return Ok(());
    }

    let name = section_name(task);
    match txn.get_typed::<SkippedTasks>(&name)? {
        Some(known) if known.next_seq > task.seq => txn.put_typed(
            &name,
            &SkippedTasks { next_seq: task.seq },
            txn.now + limits::SKIPPED_TTL,
        ),
        _ => Ok(()),
    }
}

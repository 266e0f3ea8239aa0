//! Finishes a task, however it has ended, and lets whatever was waiting for that continue.

use super::claimed::end_claim;
use super::dependency::update_dependents;
use super::{cleanup, group, successor};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::record::TaskRecord;
use crate::task::TaskStatus;
use crate::workflow::StoredKind;

/// Moves a task to a terminal state. Its last holder's name is kept, but the claim ends and nothing more is due.
pub(super) fn finish_task(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    status: TaskStatus,
) -> TransactionResult<()> {
    // Cancelling a failed task only gives up on it.
    let needs_cleanup = status.is_retriable() && !task.status.is_final();
    let stopping = task.token.filter(|_| status == TaskStatus::Cancelled);

    let name = task.name.take();
    let agent = task.agent.take();
    end_claim(txn, key, &mut task)?;
    task.name = name;
    task.agent = agent;

    task.search = None;
    task.retry_at = None;
    task.retry_wall = None;
    task.end_wait();
    let held_group = task
        .holds_group
        .take()
        .and(task.ending.as_ref())
        .and_then(|ending| ending.group.clone());
    task.status = status;
    task.completed_at = Some(txn.wall);
    txn.work
        .cue_wait(Cue::TargetEnded, StoredKind::Subtasks, task.facts().origin());
    if task.is_chat.is_some() {
        txn.work.cue(Cue::ChatEnded, key);
    }

    // Finished tasks are listed in the order in which they were created.
    task.seq = task.created_seq();

    txn.put(key, &task)?;
    if needs_cleanup {
        cleanup::follow_ending(txn, key, &task, stopping)?;
    }
    successor::release_successor(txn, key, &task)?;

    // This reads the stored task, so it has to come after the write. It also comes before the group moves on, because a
    // dependent may be next in that group.
    if task.has_dependents.is_some() {
        update_dependents(txn, key)?;
    }
    if let Some(name) = &held_group {
        group::fill_places(txn, name)?;
    }

    let Some(member) = &task.membership else { return Ok(()) };
    if status == TaskStatus::Cancelled && group::keep_place_while_stopping(txn, &member.group, key)? {
        return Ok(());
    }
    group::free_place(txn, key, member)
}

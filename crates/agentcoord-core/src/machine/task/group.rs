//! Groups. Only `limit` of a group's tasks have a *place* at once, which they need in order to be ready or running. The
//! others wait in the group's line. When a place becomes free, the first of them joins the back of the queue.
//!
//! That one rule limits a group, keeps it in order, and makes groups take turns. A task whose own limit is 1 runs
//! alone, whatever limit a later task has set.

use super::dispatch::make_ready;
use super::line::{hold_back, marker, sweep_later};
use crate::engine::LEADER;
use crate::key_table::KeyKind;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::facts::flow::group_tag;
use crate::task::{Group, Membership, StoppingRun, TaskOptions, TaskStatus};

/// Puts a new subtask or cleanup in the companion of its parent's group, unless it has a group of its own.
pub(in crate::machine) fn choose_companion(parent: Option<&Membership>, options: &mut TaskOptions) {
    if options.group.is_none()
        && let Some(parent) = parent
        && let Some(name) = parent.companion()
    {
        options.group = Some(name);
        options.group_limit = Some(parent.limit);
    }
}

/// Returns the membership of a new task, if it has a group.
pub(super) fn enroll(options: &TaskOptions, seq: u64) -> Option<Membership> {
    Some(Membership {
        group: options.group.clone()?,
        limit: options.group_limit.unwrap_or(1),
        seq,
        replaces: options.replace,
    })
}

/// Makes a task ready if it has a place or can get one, and otherwise leaves it in line.
pub(super) fn join(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    member: &Membership,
) -> TransactionResult<TaskStatus> {
    let mut group = txn.get::<Group>(&member.group)?.unwrap_or_default();
    if group.admitted.iter().any(|admitted| admitted == key) {
        return make_ready(txn, key, task);
    }

    if member.seq > group.limit_seq {
        group.limit = member.limit;
        group.limit_seq = member.seq;
    }
    task.seq = member.seq;
    task.is_in_line = Some(true);
    hold_back(txn, key, task)?;
    admit(txn, &member.group, group)?;

    match txn.get::<TaskRecord>(key)?.map(|task| task.status) {
        Some(TaskStatus::Blocked) => Ok(TaskStatus::Blocked),
        _ => Ok(TaskStatus::Pending),
    }
}

/// Passes a task's place on, if it has one.
pub(super) fn free_place(txn: &mut Transaction<'_>, key: &str, member: &Membership) -> TransactionResult<()> {
    let mut group = txn.get::<Group>(&member.group)?.unwrap_or_default();
    let Some(place) = group.admitted.iter().position(|admitted| admitted == key) else {
        return Ok(());
    };

    group.admitted.remove(place);
    admit(txn, &member.group, group)
}

/// Frees the places of the cancelled runs whose time is up, and fills them.
pub(super) fn refill(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<()> {
    let Some(mut group) = txn.get::<Group>(name)? else {
        return Ok(());
    };
    for key in std::mem::take(&mut group.admitted) {
        if !txn.has_finished(&key)? || keep_place_while_stopping(txn, name, &key)? {
            group.admitted.push(key);
        }
    }
    admit(txn, name, group)
}

/// Returns whether a task's cancelled run may still be going. If so, the group is refilled when that run's time is up.
pub(super) fn keep_place_while_stopping(txn: &mut Transaction<'_>, name: &str, key: &str) -> TransactionResult<bool> {
    let Some(run) = txn.get_typed::<StoppingRun>(key)? else {
        return Ok(false);
    };

    let reminder = KeyKind::Sweep.key(group_tag(name));
    let earlier = txn.get::<KeyRecord>(&reminder)?;
    if earlier.is_none_or(|earlier| earlier.expires > run.ends) {
        // The leader is asleep until the next deadline that it knew about.
        txn.wake(LEADER);
        txn.put(&reminder, &marker(run.ends))?;
    }
    Ok(true)
}

/// Keeps a group from admitting any task until all its places are free.
pub(super) fn drain(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<()> {
    match txn.get::<Group>(name)? {
        Some(group) => admit(
            txn,
            name,
            Group {
                is_draining: true,
                ..group
            },
        ),
        None => Ok(()),
    }
}

/// Keeps the ended task's group from admitting any task until a cleanup has finished. The caller then stores the cleanup.
pub(super) fn wait_for_cleanup(txn: &mut Transaction<'_>, cleanup: &mut TaskRecord) -> TransactionResult<()> {
    let Some(name) = cleanup.ending.as_ref().and_then(|ending| ending.group.as_ref()) else {
        return Ok(());
    };
    let mut group = txn.get::<Group>(name)?.unwrap_or_default();
    group.has_cleanups = true;
    cleanup.holds_group = Some(true);
    txn.put(name, &group)
}

pub(super) fn fill_places(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<()> {
    match txn.get::<Group>(name)? {
        Some(group) => admit(txn, name, group),
        None => Ok(()),
    }
}

/// Gives the free places to the first tasks in line, and stores the group.
fn admit(txn: &mut Transaction<'_>, name: &str, mut group: Group) -> TransactionResult<()> {
    group.has_cleanups = group.has_cleanups && !txn.list_keys(&["cleanup", name], 1)?.is_empty();
    group.is_draining = group.is_draining && !group.admitted.is_empty();

    let mut is_first = true;
    while group.has_room()
        && let Some(key) = txn.list_keys(&["line", name], 1)?.pop()
        && let Some(mut task) = txn.get::<TaskRecord>(&key)?
    {
        let runs_alone = task.membership.as_ref().is_some_and(Membership::is_ordered);
        if runs_alone && !group.admitted.is_empty() {
            break;
        }
        // Even a full transaction admits one task, which is all that it takes unless the limit has been raised.
        if !is_first && txn.is_full() {
            sweep_later(txn, &group_tag(name))?;
            break;
        }
        is_first = false;

        // With its old number, a backlog would stay ahead of every group that came later.
        task.seq = txn.next_seq();
        task.is_in_line = None;
        make_ready(txn, &key, task)?;
        group.admitted.push(key);
        group.is_draining = runs_alone;
    }

    if group.admitted.is_empty() && !group.has_cleanups {
        return txn.delete::<Group>(name);
    }
    txn.put(name, &group)
}

//! Groups. Only `limit` of a group's tasks have a *place* at once, which they need in order to be ready or running. The
//! others wait in the group's line. When a place becomes free, the first of them joins the back of the queue.
//!
//! That one rule limits a group, keeps it in order, and makes groups take turns.

use super::dispatch::make_ready;
use super::line::{Line, marker, sweep_later};
use super::tagging::set_listed;
use crate::engine::LEADER;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::formats;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::pad;
use crate::task::facts::flow::{group_tag, set_group_tag};
use crate::task::{Group, Hold, Membership, Roster, StoppingRun, TaskOptions, TaskStatus};
use crate::time::NEVER;

/// Puts a new subtask or cleanup in the companion of its parent's group, unless it has a group of its own.
pub(in crate::machine) fn choose_companion(
    parent: Option<&Membership>,
    tags: &mut Vec<String>,
    options: &mut TaskOptions,
) {
    if options.group.is_none()
        && let Some(parent) = parent
        && let Some(name) = parent.companion()
    {
        set_group_tag(tags, &name);
        options.group = Some(name);
        options.group_limit = Some(parent.limit);
    }
}

/// Records the group of a new task, if it has one.
pub(super) fn enroll(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
    options: &TaskOptions,
) -> TransactionResult<()> {
    let Some(group) = options.group.clone() else {
        return Ok(());
    };
    formats::start_group_history(txn, task.seq)?;
    Roster::Members.add(txn, &group, key)?;

    let member = Membership {
        group,
        limit: options.group_limit.unwrap_or(1),
        seq: task.seq,
        replaces: options.replace,
        is_listed: true,
    };
    txn.put_typed(task.id.as_str(), &member, NEVER)
}

pub(in crate::machine) fn find_membership(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
) -> TransactionResult<Option<Membership>> {
    match task.facts().group() {
        Some(_) => txn.get_typed(task.id.as_str()),
        None => Ok(None),
    }
}

/// Makes a task ready if it has a place or can get one, and otherwise leaves it in line.
pub(super) fn join(
    txn: &mut Transaction<'_>,
    key: &str,
    mut task: TaskRecord,
    member: &Membership,
) -> TransactionResult<TaskStatus> {
    let mut group = txn.get_typed::<Group>(&member.group)?.unwrap_or_default();
    if group.admitted.iter().any(|admitted| admitted == key) {
        return make_ready(txn, key, task);
    }

    if member.seq > group.limit_seq {
        group.limit = member.limit;
        group.limit_seq = member.seq;
    }
    // A place that an earlier release has failed to free soon becomes the oldest, so one read is usually enough.
    if let Some(oldest) = group.admitted.first()
        && has_left(txn, &member.group, oldest)?
    {
        free_unused_places(txn, &member.group, &mut group)?;
    }

    task.seq = member.seq;
    Line::new(Hold::Group, &member.group).add(txn, &rank(&task, member), key, task)?;
    admit(txn, &member.group, group)?;

    match txn.get::<TaskRecord>(key)?.map(|task| task.status) {
        Some(TaskStatus::Blocked) => Ok(TaskStatus::Blocked),
        _ => Ok(TaskStatus::Pending),
    }
}

/// A line is sorted like the queue, except that priorities mustn't change the order of ordered tasks.
fn rank(task: &TaskRecord, member: &Membership) -> String {
    let priority = if member.is_ordered() {
        limits::PRIORITY
    } else {
        task.priority
    };
    format!("{}{}", 5u8.saturating_sub(priority), pad(member.seq))
}

pub(super) fn leave_line(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    match find_membership(txn, task)? {
        Some(member) => Line::new(Hold::Group, &member.group).remove(txn, &rank(task, &member), key),
        None => Ok(()),
    }
}

/// Passes a task's place on, if it has one.
pub(super) fn free_place(txn: &mut Transaction<'_>, key: &str, member: &Membership) -> TransactionResult<()> {
    let mut group = txn.get_typed::<Group>(&member.group)?.unwrap_or_default();
    let Some(place) = group.admitted.iter().position(|admitted| admitted == key) else {
        return Ok(());
    };

    group.admitted.remove(place);
    admit(txn, &member.group, group)
}

/// Fills every place that isn't really in use.
pub(super) fn refill(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<()> {
    let Some(mut group) = txn.get_typed::<Group>(name)? else {
        return Ok(());
    };
    free_unused_places(txn, name, &mut group)?;
    admit(txn, name, group)
}

fn free_unused_places(txn: &mut Transaction<'_>, name: &str, group: &mut Group) -> TransactionResult<()> {
    for key in std::mem::take(&mut group.admitted) {
        if !has_left(txn, name, &key)? {
            group.admitted.push(key);
        }
    }
    Ok(())
}

fn has_left(txn: &mut Transaction<'_>, name: &str, key: &str) -> TransactionResult<bool> {
    Ok(txn.has_finished(key)? && !keep_place_while_stopping(txn, name, key)?)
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
    match txn.get_typed::<Group>(name)? {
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

/// Returns whether `replace` may have to find a task while it has no place, and isn't in line.
pub(super) fn may_wait_outside(task: &TaskRecord, member: &Membership) -> bool {
    member.replaces || !member.is_ordered() || task.not_before.is_some() || task.has_dependencies.is_some()
}

/// Deletes what a task's group has stored about it.
pub(in crate::machine) fn delete_membership(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<()> {
    let Some(member) = find_membership(txn, task)? else {
        return Ok(());
    };
    if may_wait_outside(task, &member) {
        Roster::Outside.remove(txn, &member.group, key)?;
    }
    Roster::Members.remove(txn, &member.group, key)?;
    txn.delete::<KeyRecord>(&KeyKind::Membership.key(&task.id))
}

/// Keeps a group from admitting any task until a cleanup has finished.
pub(super) fn wait_for_cleanup(txn: &mut Transaction<'_>, name: &str, cleanup: &str) -> TransactionResult<()> {
    let mut group = txn.get_typed::<Group>(name)?.unwrap_or_default();
    group.has_cleanups = true;
    Roster::Cleanups.add(txn, name, cleanup)?;
    txn.put_typed(name, &group, NEVER)
}

pub(super) fn stop_waiting_for_cleanup(txn: &mut Transaction<'_>, name: &str, cleanup: &str) -> TransactionResult<()> {
    if Roster::Cleanups.remove(txn, name, cleanup)?
        && let Some(group) = txn.get_typed::<Group>(name)?
    {
        admit(txn, name, group)?;
    }
    Ok(())
}

fn has_unfinished_cleanup(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<bool> {
    while let Some(cleanup) = Roster::Cleanups.list(txn, name, 1)?.pop() {
        if !txn.has_finished(&cleanup)? {
            return Ok(true);
        }
        Roster::Cleanups.remove(txn, name, &cleanup)?;
    }
    Ok(false)
}

/// Gives the free places to the first tasks in line, and stores the group.
fn admit(txn: &mut Transaction<'_>, name: &str, mut group: Group) -> TransactionResult<()> {
    group.has_cleanups = group.has_cleanups && has_unfinished_cleanup(txn, name)?;
    group.is_draining = group.is_draining && !group.admitted.is_empty();

    let line = Line::new(Hold::Group, name);
    let mut is_first = true;

    while group.has_room()
        && let Some(position) = line.front(txn, 1)?.pop()
    {
        // Even a full transaction admits one task, which is all that it takes unless the limit has been raised.
        if !is_first && txn.is_full() {
            sweep_later(txn, &group_tag(name))?;
            return txn.put_typed(name, &group, NEVER);
        }
        is_first = false;

        if let Some((key, mut task)) = line.take(txn, &position)? {
            // Listings only find an unlisted task by its old number.
            if task.seq < txn.state.upgrade_seq {
                set_listed(txn, &key, &task.tags, task.seq, true)?;
            }
            // With its old number, a backlog would stay ahead of every group that came later.
            task.seq = txn.next_seq();
            make_ready(txn, &key, task)?;
            group.admitted.push(key);
        }
    }

    if group.admitted.is_empty() && !group.has_cleanups {
        return txn.delete::<KeyRecord>(&KeyKind::Group.key(name));
    }
    txn.put_typed(name, &group, NEVER)
}

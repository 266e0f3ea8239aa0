//! Dependencies: a task waits until everything that it depends on has completed.
//!
//! Each dependency is a record whose state tracks the task being waited for. The dependent counts the ones that aren't
//! done, and is unblocked when that reaches zero.

use super::group;
use super::placement::enqueue;
use super::stopping::wait_for_run;
use crate::engine::LEADER;
use crate::error::Noun;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::Cue;
use crate::record::{DependencyRecord, TaskRecord};
use crate::table::index;
use crate::task::{DependencyState, TaskStatus};
use crate::workflow::StoredKind;

/// Links a new task to the tasks that it depends on.
pub(super) fn link_dependencies(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    depends_on: &[String],
) -> TransactionResult<()> {
    for (position, id) in (1..).zip(depends_on) {
        let (dependency, found) = txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;
        let edge = DependencyRecord::key(&dependency, key);
        // The list may name the same task by IDs of different lengths.
        if txn.get::<DependencyRecord>(&edge)?.is_none() {
            add_dependency(
                txn,
                key,
                task,
                dependency,
                DependencyState::of(found.status),
                Some(position),
            )?;
        }
    }
    Ok(())
}

/// Adds a dependency that a task doesn't have yet. The caller then stores the task.
pub(super) fn add_dependency(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    dependency: String,
    state: DependencyState,
    position: Option<u32>,
) -> TransactionResult<()> {
    if txn
        .get::<TaskRecord>(&dependency)?
        .is_some_and(|other| other.has_dependents.is_none())
    {
        txn.update_task(&dependency, |other| other.has_dependents = Some(true))?;
    }
    task.has_dependencies = Some(true);

    let edge = DependencyRecord::key(&dependency, key);
    let record = DependencyRecord {
        dependency,
        dependent: key.to_owned(),
        state,
        position,
    };
    count_dependency(task, state, 1);
    txn.put(&edge, &record)
}

/// Removes a dependency, and returns whether the task had it. The caller then stores the task.
pub(super) fn remove_dependency(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    dependency: &str,
) -> TransactionResult<bool> {
    let edge = DependencyRecord::key(dependency, key);
    let Some(record) = txn.get::<DependencyRecord>(&edge)? else {
        return Ok(false);
    };
    count_dependency(task, record.state, -1);
    txn.delete::<DependencyRecord>(&edge)?;
    Ok(true)
}

/// Updates the dependencies on a task to match its current state, and unblocks dependents that have nothing left to
/// wait for.
///
/// A task can have any number of dependents. If one transaction can't update them all, the task becomes due again
/// immediately.
pub(in crate::machine) fn update_dependents(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(task) = txn.get::<TaskRecord>(key)?.filter(|task| task.has_dependents.is_some()) else {
        return Ok(());
    };

    // A cleanup frees what's waiting however it ends. It then stops being a dependency, since it has no result to
    // offer.
    let is_finished_cleanup = task.facts().cleanup_of().is_some() && task.status.is_final();
    let to = if is_finished_cleanup {
        DependencyState::Done
    } else {
        DependencyState::of(task.status)
    };

    let mut due = None;
    // A completed task is never retried, so nothing leaves `Done`.
    for from in [DependencyState::Open, DependencyState::Lost] {
        if from == to {
            continue;
        }

        // Scan one more than a transaction can update, to find out whether anything is left.
        for entry in txn.scan(&index::dependents(key, from.word()), limits::WORK_PER_STEP + 1)? {
            if txn.is_full() {
                // Due now and no earlier, so that a large import's dependents don't get ahead of expired locks and
                // claims.
                due = Some(txn.now);
                break;
            }
            if task.status.is_final() && release_cleanup(txn, key, &task, entry.key())? {
                continue;
            }
            change_dependency(txn, entry.key(), to)?;
            if is_finished_cleanup {
                txn.delete::<DependencyRecord>(entry.key())?;
            }
        }
    }

    if due.is_some() {
        // The leader is asleep until the next deadline that it knew about.
        txn.wake(LEADER);
    }
    if task.dependents_due != due {
        txn.update_task(key, |task| task.dependents_due = due)?;
    }
    Ok(())
}

/// Makes a successor's cleanup wait for an earlier task, or for that one's cleanup once it has finished. The caller then
/// stores the cleanup.
pub(super) fn wait_for_ending(
    txn: &mut Transaction<'_>,
    earlier_key: &str,
    earlier: &TaskRecord,
    key: &str,
    cleanup: &mut TaskRecord,
) -> TransactionResult<()> {
    let awaited = if earlier.status.is_final() {
        wait_for_run(txn, earlier_key, key, cleanup)?;
        earlier.last_cleanup.clone()
    } else {
        Some(earlier_key.to_owned())
    };
    if let Some(awaited) = awaited
        && !txn.has_finished(&awaited)?
    {
        add_dependency(txn, key, cleanup, awaited, DependencyState::Open, None)?;
    }
    Ok(())
}

/// Removes a dependency on a task that has finished in any way, if the dependent is a cleanup. Returns whether it is.
fn release_cleanup(
    txn: &mut Transaction<'_>,
    ended_key: &str,
    ended: &TaskRecord,
    edge: &str,
) -> TransactionResult<bool> {
    // A dependency record's key is `<dependency>/<dependent>`.
    let (_, key) = edge.split_once('/').unwrap_or_default();
    let dependent = txn.get::<TaskRecord>(key)?;
    let Some(mut cleanup) = dependent.filter(|task| task.facts().cleanup_of().is_some()) else {
        return Ok(false);
    };

    remove_dependency(txn, key, &mut cleanup, ended_key)?;
    wait_for_ending(txn, ended_key, ended, key, &mut cleanup)?;
    if cleanup.status != TaskStatus::Blocked || cleanup.waits_for.is_some() {
        txn.put(key, &cleanup)?;
        return Ok(true);
    }

    // It has a group of its own unless its task's runs in order.
    if cleanup.membership.is_none() {
        group::wait_for_cleanup(txn, &mut cleanup)?;
    }
    enqueue(txn, key, cleanup)?;
    Ok(true)
}

/// Changes a dependency's state and updates its dependent.
fn change_dependency(txn: &mut Transaction<'_>, edge: &str, to: DependencyState) -> TransactionResult<()> {
    let Some(mut dependency) = txn.get::<DependencyRecord>(edge)? else {
        return Ok(());
    };
    let from = std::mem::replace(&mut dependency.state, to);
    txn.put(edge, &dependency)?;

    let key = dependency.dependent;
    let Some(mut task) = txn.get::<TaskRecord>(&key)? else {
        return Ok(());
    };
    count_dependency(&mut task, from, -1);
    count_dependency(&mut task, to, 1);
    let origin = task.facts().origin();
    if to == DependencyState::Lost {
        txn.work.cue_wait(Cue::TargetEnded, StoredKind::Subtasks, origin);
    } else if from == DependencyState::Lost {
        txn.work.cue_wait(Cue::TargetRevived, StoredKind::Subtasks, origin);
    }

    // A dependent that was cancelled in the meantime stays cancelled.
    if task.status == TaskStatus::Blocked && task.waits_for.is_none() {
        return enqueue(txn, &key, task).map(drop);
    }
    txn.put(&key, &task)
}

/// Stops a task from waiting for lost dependencies that have been deleted. Returns whether it had any.
///
/// A cleanup drops any lost dependency, since any ending will do for it.
pub(super) fn drop_deleted_dependencies(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
) -> TransactionResult<bool> {
    let mut dropped = false;
    for entry in txn.scan(&index::needs(key), limits::DEPENDENCIES)? {
        if let Some(edge) = txn.get::<DependencyRecord>(entry.key())?
            && edge.state == DependencyState::Lost
            && (task.facts().cleanup_of().is_some() || txn.get::<TaskRecord>(&edge.dependency)?.is_none())
        {
            txn.delete::<DependencyRecord>(entry.key())?;
            count_dependency(task, edge.state, -1);
            dropped = true;
        }
    }
    Ok(dropped)
}

/// Adds a dependency to a task's counters (`delta` is 1) or removes it (`delta` is -1).
fn count_dependency(task: &mut TaskRecord, state: DependencyState, delta: i64) {
    // Zero is stored as `None`.
    let adjust = |counter: &mut Option<u32>| {
        let sum = i64::from(counter.unwrap_or(0)) + delta;
        *counter = u32::try_from(sum).ok().filter(|sum| *sum > 0);
    };

    if state != DependencyState::Done {
        adjust(&mut task.waits_for);
    }
    if state == DependencyState::Lost {
        adjust(&mut task.lost);
    }
}

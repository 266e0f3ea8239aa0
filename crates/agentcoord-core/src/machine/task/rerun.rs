//! Frees a key for a rerun, or merges the rerun into the key's task. Mirrors `lua/reruns.lua`.
//!
//! A blob never changes, so a merged task records the ID that its new input is stored under.

use std::collections::BTreeSet;

use super::cancelling::{cancel_task, describe_cancellation};
use super::placement::enqueue;
use crate::error::Noun;
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{DependencyRecord, KeyRecord, TaskRecord};
use crate::table::index;
use crate::task::{NewTask, TaskOptions, TaskReason, TaskStatus};

/// Frees a key, and returns the task that had it. Unless the request `queues`, a task that can still run keeps its key.
pub(super) fn free_key(
    txn: &mut Transaction<'_>,
    name: &str,
    queues: bool,
    by: &str,
) -> TransactionResult<Option<String>> {
    let mut holder = None;
    for kind in [KeyKind::KeptTaskKey, KeyKind::TaskKey] {
        let Some(used) = txn.get::<KeyRecord>(&kind.key(name))? else {
            continue;
        };

        // Another task may have been given a pruned one's short ID.
        if let Some(task) = txn.get::<TaskRecord>(&used.key)?
            && task.key.as_deref() == Some(name)
        {
            if task.status == TaskStatus::Blocked && task.lost.is_some() {
                supersede(txn, &used.key, task, by, "it was stuck behind a dependency")?;
            } else if !task.status.is_final() && !queues {
                continue;
            }
            holder = Some(used.key);
        }
        txn.delete::<KeyRecord>(&kind.key(name))?;
    }
    Ok(holder)
}

fn supersede(txn: &mut Transaction<'_>, key: &str, task: TaskRecord, by: &str, why: &str) -> TransactionResult<()> {
    let reason = describe_cancellation(by, Some(format!("{why}, and has been rerun")));
    cancel_task(txn, key, task, reason, TaskReason::Plain)
}

/// Gives up on a task that has been rerun, if it has failed. Otherwise, a bulk retry could run it beside the new one.
pub(in crate::machine) fn supersede_if_failed(txn: &mut Transaction<'_>, key: &str, by: &str) -> TransactionResult<()> {
    match txn.get::<TaskRecord>(key)? {
        Some(task) if task.status.has_failed() => supersede(txn, key, task, by, "it had failed"),
        _ => Ok(()),
    }
}

/// Merges a request into the task that had its key, if that has never been claimed. Returns whether it did.
pub(super) fn merge(
    txn: &mut Transaction<'_>,
    key: &str,
    new: &mut NewTask,
    options: &TaskOptions,
    by: &str,
) -> TransactionResult<bool> {
    let mut task = txn.get::<TaskRecord>(key)?.unwrap_or_default();
    // Other tags mean another handler. Then both tasks have to run, as they do in different groups.
    let is_same_work = task.tags == new.tags && task.facts().group() == options.group.as_deref();
    if task.status.is_final() || task.is_unclaimed.is_none() || !is_same_work {
        return Ok(false);
    }

    new.not_before = task
        .not_before
        .map(|start| start.min(new.not_before.unwrap_or(txn.wall)));
    // Changing an existing task's dependencies could form a cycle, so a new task takes its place.
    if has_other_dependencies(txn, key, new)? {
        supersede(txn, key, task, by, "its dependencies had changed")?;
        return Ok(false);
    }

    reorder_dependencies(txn, key, new)?;

    // A copy of the last request has the same blobs, which have to stay.
    let input_id = new.input_id.as_ref().unwrap_or(&new.id);
    if task.input_id.as_ref().unwrap_or(&task.id) != input_id {
        delete_texts(txn, &task);
    } else if task.text.is_some() {
        txn.delete_named_blob(task.description_blob());
    }
    task.input_id = Some(input_id.clone());
    task.text = None;

    task.title.clone_from(&new.title);
    task.has_description = new.has_description.then_some(true);
    task.input_size = new.input_size;
    task.not_before = new.not_before;
    if task.status == TaskStatus::Scheduled {
        enqueue(txn, key, task)?;
    } else {
        txn.put(key, &task)?;
    }
    Ok(true)
}

fn has_other_dependencies(txn: &mut Transaction<'_>, key: &str, new: &NewTask) -> TransactionResult<bool> {
    let mut requested = BTreeSet::new();
    for id in &new.depends_on {
        requested.insert(txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?.0);
    }

    // Besides those that it has asked for, it may be waiting for its predecessor and for cleanups.
    for entry in txn.scan(&index::needs(key), 2 * limits::DEPENDENCIES)? {
        // A dependency record's key is `<dependency>/<dependent>`.
        let (dependency, _) = entry.key().split_once('/').unwrap_or_default();
        let was_requested = match txn.get::<TaskRecord>(dependency)? {
            Some(other) if other.facts().cleanup_of().is_some() => false,
            Some(other) => other.successor.as_deref() != Some(key),
            None => true,
        };
        if was_requested && !requested.remove(dependency) {
            return Ok(true);
        }
    }
    Ok(!requested.is_empty())
}

/// Puts a task's dependencies in the order in which a merged request has named them.
fn reorder_dependencies(txn: &mut Transaction<'_>, key: &str, new: &NewTask) -> TransactionResult<()> {
    // Going backwards, the first mention of a task wins.
    for (position, id) in Vec::from_iter((1..).zip(&new.depends_on)).into_iter().rev() {
        let (dependency, _) = txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;
        let edge = DependencyRecord::key(&dependency, key);
        if let Some(mut record) = txn.get::<DependencyRecord>(&edge)? {
            record.position = Some(position);
            txn.put(&edge, &record)?;
        }
    }
    Ok(())
}

/// Deletes a task's input and its description.
pub(in crate::machine) fn delete_texts(txn: &mut Transaction<'_>, task: &TaskRecord) {
    if task.has_description.is_some() {
        txn.delete_named_blob(task.description_blob());
    }
    if task.input_size.is_some() {
        txn.delete_named_blob(task.input_blob());
    }
}

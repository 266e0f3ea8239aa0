//! Refuses a retry that would build on undone or outdated work. Mirrors `lua/retries.lua`.

use super::lineage::list_ancestors;
use crate::error::{Noun, Refusal, RetryObstacle, UnsafeRetry};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::TaskStatus;
use crate::workflow::{CallLogRecord, Origin, StepRecord, StoredKind, split_step_key, steps_of_kind};

/// A task whose saved steps may have been undone.
pub(in crate::machine) struct Undone {
    key: String,
    /// The step that may have done so. A cleanup has no name here.
    reaction: Option<String>,
}

fn refuse(id: &str, obstacle: RetryObstacle, other: String, reaction: Option<String>) -> TransactionResult<()> {
    let retry = UnsafeRetry {
        id: id.to_owned(),
        obstacle,
        other,
        reaction,
    };
    Err(Refusal::UnsafeRetry(retry).into())
}

/// Refuses any retry of a finished task whose key has passed to a newer one, since it could overwrite that one's work.
/// A task that has lost some of its steps to pruning counts as deleted.
pub(in crate::machine) fn require_latest(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<()> {
    if task.is_being_deleted.is_some() {
        let (noun, id) = (Noun::Task, key.to_owned());
        return Err(Refusal::NotFound { noun, id }.into());
    }
    let Some(name) = task.key.as_ref().filter(|_| task.status.is_final()) else {
        return Ok(());
    };

    // A key expires, and can also change hands without a rerun.
    let mut holder = task.superseded_by.clone();
    for kind in [KeyKind::KeptTaskKey, KeyKind::TaskKey] {
        holder = txn.get::<KeyRecord>(&kind.key(name))?.map(|used| used.key).or(holder);
    }
    let Some(newer) = holder.filter(|holder| holder != key) else {
        return Ok(());
    };

    // A successor that was cancelled before it could run supersedes nothing.
    if let Some(record) = txn.get::<TaskRecord>(&newer)?
        && record.status == TaskStatus::Cancelled
        && record.is_unclaimed.is_some()
        && record.predecessor.as_deref() == Some(key)
    {
        return Ok(());
    }
    refuse(key, RetryObstacle::NewerTask, newer, None)
}

/// Refuses a plain retry if it would continue from steps that may have been undone.
pub(super) fn require_intact(txn: &mut Transaction<'_>, key: &str, task: &TaskRecord) -> TransactionResult<()> {
    if let Some(undone) = find_undone(txn, key, task)? {
        let obstacle = if undone.key == key {
            RetryObstacle::OwnSteps
        } else {
            RetryObstacle::Subtask
        };
        return refuse(key, obstacle, undone.key, undone.reaction);
    }

    for (parent_key, parent) in list_ancestors(txn, task)? {
        let log = txn.get_typed(parent.id.as_str())?.unwrap_or_default();
        if parent.status.is_retriable()
            && let Some(undone) = check_own_steps(txn, &parent_key, &parent, &log)?
        {
            return refuse(key, RetryObstacle::Parent, undone.key, undone.reaction);
        }
    }
    Ok(())
}

/// Looks for undone steps in a task, and in the subtasks that retrying it would retry too.
pub(in crate::machine) fn find_undone(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<Option<Undone>> {
    let log = txn.get_typed(task.id.as_str())?.unwrap_or_default();
    if let Some(undone) = check_own_steps(txn, key, task, &log)? {
        return Ok(Some(undone));
    }

    for (name, step) in list_repeated_subtasks(txn, task, &log)? {
        let origin = Origin { task: key, step: &name };
        for subtask_key in step.targets() {
            if let Some(subtask) = txn.get::<TaskRecord>(subtask_key)?
                && subtask.facts().origin() == Some(origin)
                && subtask.status.is_retriable()
                && let Some(undone) = find_undone(txn, subtask_key, &subtask)?
            {
                return Ok(Some(undone));
            }
        }
    }
    Ok(None)
}

/// Returns whether a cleanup or a reaction has followed a task's ending.
pub(in crate::machine) fn may_be_undone(task: &TaskRecord, log: &CallLogRecord) -> bool {
    // A parked task's last cleanup belongs to an earlier ending.
    let has_cleanup = task.status.is_final() && task.last_cleanup.is_some();
    has_cleanup || log.reaction.is_some() || log.has_unnamed_reaction
}

fn check_own_steps(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
    log: &CallLogRecord,
) -> TransactionResult<Option<Undone>> {
    if !may_be_undone(task, log) {
        return Ok(None);
    }

    // The other waits do nothing that could be undone.
    for kind in [StoredKind::Step, StoredKind::Subtasks] {
        if !txn.scan(&steps_of_kind(&task.id, kind), 1)?.is_empty() {
            return Ok(Some(Undone {
                key: key.to_owned(),
                reaction: log.reaction.clone(),
            }));
        }
    }
    Ok(None)
}

/// Lists the waits for subtasks that a retry would repeat, with their names.
fn list_repeated_subtasks(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
    log: &CallLogRecord,
) -> TransactionResult<Vec<(String, StepRecord)>> {
    if txn.scan(&steps_of_kind(&task.id, StoredKind::Subtasks), 1)?.is_empty() {
        return Ok(Vec::new());
    }

    let mut waits = Vec::new();
    let mut last_seq = 0;
    // A long task's last step may not be among these, so a wait that came before it may be checked too.
    for kind in StoredKind::ALL {
        for entry in txn.scan(&steps_of_kind(&task.id, kind), limits::STEPS_AT_ONCE)? {
            let step = txn.get::<StepRecord>(entry.key())?;
            let Some(step) = step.filter(|step| step.withdrawn_after.is_none()) else {
                continue;
            };
            if !step.identity.as_ref().is_some_and(|identity| identity.is_enqueue) {
                last_seq = last_seq.max(step.seq);
            }
            if kind == StoredKind::Subtasks {
                waits.push((split_step_key(entry.key())[2].to_owned(), step));
            }
        }
    }
    waits.retain(|(name, step)| log.stop().includes(name, !step.blob.is_empty(), step.seq == last_seq));
    Ok(waits)
}

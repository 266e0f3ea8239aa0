//! Cleanup tasks. Mirrors `lua/cleanups.lua`.
//!
//! Every ending passes through `finish_task`, so the same transaction creates its cleanup. A retry or a rerun waits for
//! that as for a dependency, except that any ending will do. A group waits through its [`Roster::Cleanups`].
//!
//! [`Roster::Cleanups`]: crate::task::Roster::Cleanups

use super::claimed::stale_claim;
use super::dependency::{add_dependency, wait_for_ending};
use super::extras::get_extras;
use super::group;
use super::placement::enqueue;
use super::stopping::wait_for_run;
use super::tagging::set_listed;
use crate::error::{Noun, Refusal};
use crate::ids::{Id, SHORT_ID, Token};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{DependencyRecord, KeyRecord, TaskRecord};
use crate::table::index;
use crate::task::facts::cleanup::{CLEANUP_CAPABILITY, cleanup_key};
use crate::task::{
    DependencyState, Membership, StoppingRun, TaskEnding, TaskExtras, TaskOptions, TaskReason, TaskStatus,
};
use crate::time::NEVER;

/// Stores the options that a new task will need later, if it has any.
pub(super) fn keep_options(txn: &mut Transaction<'_>, id: &Id, options: &TaskOptions) -> TransactionResult<()> {
    let kept = TaskExtras {
        cleanup: options.cleanup.clone(),
        cleanup_attempts: options.cleanup_attempts,
        is_unclaimed: options.queue_rerun.then_some(true),
        trace_context: options.trace_context.clone(),
        module: options.module.clone(),
        parameters: options.parameters.clone(),
        ..TaskExtras::default()
    };
    put_unless_empty(txn, id, &kept)
}

fn put_unless_empty(txn: &mut Transaction<'_>, id: &Id, extras: &TaskExtras) -> TransactionResult<()> {
    if *extras == TaskExtras::default() {
        return Ok(());
    }
    txn.put_typed(id.as_str(), extras, NEVER)
}

/// Creates the cleanup of a task that has just ended without completing, if it has asked for one. `stopping` is the
/// token of a run that may still be going.
pub(super) fn follow_ending(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
    member: Option<&Membership>,
    stopping: Option<Token>,
) -> TransactionResult<()> {
    let mut kept = txn.get_typed::<TaskExtras>(task.id.as_str())?.unwrap_or_default();
    let Some(tag) = kept.cleanup.clone() else {
        return Ok(());
    };

    let (id, seq) = choose_id(txn, &task.id)?;
    let new_key = id.as_str()[..SHORT_ID].to_owned();
    kept.last_cleanup = Some(new_key.clone());
    kept.stopping = stopping.map(|token| token.0);
    txn.put_typed(task.id.as_str(), &kept, NEVER)?;

    let ending = TaskEnding {
        id: task.id.to_string(),
        status: task.status,
        reason: task.error.clone().unwrap_or_default(),
        group: member.map(|member| member.group.clone()),
    };
    txn.put_typed(id.as_str(), &ending, NEVER)?;
    let extras = TaskExtras {
        trace_context: kept.trace_context,
        is_unclaimed: stopping.map(|_| true),
        ..TaskExtras::default()
    };
    put_unless_empty(txn, &id, &extras)?;

    let mut cleanup = TaskRecord {
        id,
        title: format!("Clean up after task {key}"),
        priority: task.priority,
        seq,
        tags: vec![tag],
        requires: vec![CLEANUP_CAPABILITY.to_owned()],
        max_attempts: kept.cleanup_attempts.unwrap_or(limits::MAX_ATTEMPTS),
        has_default_attempts: kept.cleanup_attempts.is_none().then_some(true),
        created_by: task.created_by.clone(),
        created_at: txn.wall,
        key: Some(cleanup_key(key)),
        retry_at: stopping.map(|_| txn.now + limits::STOP_TIMEOUT),
        reason: Some(TaskReason::Plain),
        ..TaskRecord::default()
    };
    wait_for_run(txn, key, &new_key, &mut cleanup)?;

    let mut options = TaskOptions::default();
    group::choose_companion(member, &mut cleanup.tags, &mut options);
    group::enroll(txn, &new_key, &cleanup, &options)?;
    set_listed(txn, &new_key, &cleanup.tags, seq, true)?;

    // What it cleans up may still be in use by the task that had the key before.
    if let Some(earlier_key) = &kept.predecessor
        && let Some(earlier) = txn.get::<TaskRecord>(earlier_key)?
        && earlier.key == task.key
    {
        wait_for_ending(txn, earlier_key, &earlier, &new_key, &mut cleanup)?;
    }
    // That task may need the group's place first.
    let is_waiting = cleanup.waits_for.is_some();
    enqueue(txn, &new_key, cleanup)?;

    match member {
        Some(member) if member.is_ordered() && !is_waiting => group::wait_for_cleanup(txn, &member.group, &new_key),
        _ => Ok(()),
    }
}

/// Derives a cleanup's ID from its task's, because the rules have no random numbers. Its short ID is free. Returns its
/// sequence number too.
fn choose_id(txn: &mut Transaction<'_>, task: &Id) -> TransactionResult<(Id, u64)> {
    /// Spreads consecutive numbers over all short IDs.
    const STRIDE: u64 = 0x9e37_79b1;

    let (start, rest) = task.as_str().split_at(SHORT_ID);
    let start = u64::from_str_radix(start, 16).unwrap_or_default();
    loop {
        let seq = txn.next_seq();
        // The product has to be exact in Lua's floating-point numbers.
        let key = format!("{:08x}", (start + seq % (1 << 20) * STRIDE) % (1 << 32));
        if txn.get::<TaskRecord>(&key)?.is_none() {
            return Ok((format!("{key}{rest}").parse()?, seq));
        }
    }
}

/// Finds a task that was cancelled under this claim, provided that a step's result can still reach its cleanup, or
/// its next run if it has none.
pub(in crate::machine) fn require_stopping_claim(
    txn: &mut Transaction<'_>,
    id: &str,
    token: Token,
) -> TransactionResult<(String, TaskRecord)> {
    txn.require_actor()?;
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;
    let kept = get_extras(txn, &task)?;

    if kept.cleanup.is_none()
        && let Some(run) = txn.get_typed::<StoppingRun>(&key)?
        && run.token == token.0
        && !run.is_outdated
    {
        return Ok((key, task));
    }

    // A retry changes the status, and any later ending replaces the token.
    if task.status == TaskStatus::Cancelled
        && kept.stopping == Some(token.0)
        && let Some(last) = &kept.last_cleanup
        && let Some(cleanup) = txn.get::<TaskRecord>(last)?
        && get_extras(txn, &cleanup)?.is_unclaimed.is_some()
    {
        return Ok((key, task));
    }
    Err(stale_claim(key, &task))
}

/// Lets the group that was waiting for a cleanup continue.
pub(super) fn release_group(txn: &mut Transaction<'_>, key: &str, cleanup: &TaskRecord) -> TransactionResult<()> {
    let ending = txn.get_typed::<TaskEnding>(cleanup.id.as_str())?;
    match ending.and_then(|ending| ending.group) {
        Some(name) => group::stop_waiting_for_cleanup(txn, &name, key),
        None => Ok(()),
    }
}

/// Returns the short ID of a task's latest cleanup.
fn find_last(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<Option<String>> {
    let kept = txn.get_typed::<TaskExtras>(task.id.as_str())?;
    Ok(kept.and_then(|kept| kept.last_cleanup))
}

/// Lists the cleanups that whatever follows a finished task has to wait for: its latest, and any that it was still
/// waiting for itself.
pub(in crate::machine) fn list_unfinished(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<Vec<String>> {
    let mut candidates = Vec::from_iter(find_last(txn, task)?);
    if task.waits_for.is_some() {
        for entry in txn.scan(&index::needs(key), limits::DEPENDENCIES)? {
            // A dependency record's key is `<dependency>/<dependent>`.
            candidates.extend(entry.key().split_once('/').map(|(needed, _)| needed.to_owned()));
        }
    }

    let mut unfinished = Vec::new();
    for candidate in candidates {
        if let Some(record) = txn.get::<TaskRecord>(&candidate)?
            && record.facts().cleanup_of().is_some()
            && !record.status.is_final()
        {
            unfinished.push(candidate);
        }
    }
    Ok(unfinished)
}

/// Lists only those that were created for this task.
pub(super) fn list_own_unfinished(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<Vec<String>> {
    let mut own = Vec::new();
    for candidate in list_unfinished(txn, key, task)? {
        let record = txn.get::<TaskRecord>(&candidate)?.unwrap_or_default();
        if record.facts().cleanup_of() == Some(key) {
            own.push(candidate);
        }
    }
    Ok(own)
}

/// Makes a task that's being retried wait for its cleanup. If it's a cleanup itself, its task mustn't have been retried
/// since, or it could undo what that run has done.
pub(super) fn prepare_retry(txn: &mut Transaction<'_>, key: &str, task: &mut TaskRecord) -> TransactionResult<()> {
    if let Some(ended) = task.facts().cleanup_of() {
        return match txn.get::<TaskRecord>(ended)? {
            Some(ended) if ended.status.is_retriable() && find_last(txn, &ended)?.as_deref() == Some(key) => Ok(()),
            _ => Err(Refusal::WrongState {
                noun: Noun::Task,
                id: key.to_owned(),
                actual: "outdated".to_owned(),
                expected: "its task's latest cleanup".to_owned(),
            }
            .into()),
        };
    }

    if let Some(last) = find_last(txn, task)?
        && !txn.has_finished(&last)?
        && txn
            .get::<DependencyRecord>(&DependencyRecord::key(&last, key))?
            .is_none()
    {
        task.has_dependencies = Some(true);
        add_dependency(txn, key, task, last, DependencyState::Open)?;
    }
    Ok(())
}

/// Returns whether a cleanup may still read a finished task's payload and steps.
pub(in crate::machine) fn is_needed_by_cleanup(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<bool> {
    let Some(last) = find_last(txn, task)? else {
        return Ok(false);
    };

    // Only the latest can be retried.
    let is_retriable = txn
        .get::<TaskRecord>(&last)?
        .is_some_and(|last| last.status.is_retriable());
    if is_retriable && task.status.is_retriable() {
        return Ok(true);
    }
    Ok(!list_own_unfinished(txn, key, task)?.is_empty())
}

/// Deletes the records of this module that belong to a task.
pub(in crate::machine) fn delete_options(txn: &mut Transaction<'_>, task: &TaskRecord) -> TransactionResult<()> {
    if task.facts().cleanup_of().is_some() {
        txn.delete::<KeyRecord>(&KeyKind::Ending.key(&task.id))?;
    }
    txn.delete_if_stored::<KeyRecord>(&KeyKind::Extras.key(&task.id))
        .map(drop)
}

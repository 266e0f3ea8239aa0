//! Cleanup tasks. Mirrors `lua/cleanups.lua`.
//!
//! Every ending passes through `finish_task`, so the same transaction creates its cleanup. A retry or a rerun waits for
//! that as for a dependency, except that any ending will do. A group waits for the cleanups that hold it.

use super::claimed::stale_claim;
use super::dependency::{add_dependency, wait_for_ending};
use super::group;
use super::placement::enqueue;
use super::stopping::wait_for_run;
use crate::error::{Noun, Refusal};
use crate::ids::{Id, SHORT_ID, Token};
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{DependencyRecord, TaskRecord};
use crate::table::index;
use crate::task::facts::cleanup::CLEANUP_CAPABILITY;
use crate::task::{DependencyState, Membership, StoppingRun, TaskEnding, TaskOptions, TaskStatus};

/// Creates the cleanup of a task that has just ended without completing, if it has asked for one. `stopping` is the
/// token of a run that may still be going.
pub(super) fn follow_ending(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
    stopping: Option<Token>,
) -> TransactionResult<()> {
    let Some(tag) = task.cleanup.clone() else {
        return Ok(());
    };

    let (id, seq) = choose_id(txn, &task.id)?;
    let new_key = id.as_str()[..SHORT_ID].to_owned();
    txn.update_task(key, |task| {
        task.last_cleanup = Some(new_key.clone());
        task.stopping = stopping;
    })?;

    let member = task.membership.as_ref();
    let mut options = TaskOptions::default();
    group::choose_companion(member, &mut options);
    let ending = TaskEnding {
        task: key.to_owned(),
        status: task.status,
        reason: task.error.clone().unwrap_or_default(),
        group: member.map(|member| member.group.clone()),
        renewed_id: task.renewed_id.clone(),
    };

    let mut cleanup = TaskRecord {
        id,
        title: format!("Clean up after task {key}"),
        priority: task.priority,
        seq,
        tags: vec![tag],
        requires: vec![CLEANUP_CAPABILITY.to_owned()],
        max_attempts: task.cleanup_attempts.unwrap_or(limits::MAX_ATTEMPTS),
        has_default_attempts: task.cleanup_attempts.is_none().then_some(true),
        created_by: task.created_by.clone(),
        created_at: txn.wall,
        ending: Some(Box::new(ending)),
        membership: group::enroll(&options, seq),
        trace_context: task.trace_context.clone(),
        is_unclaimed: stopping.map(|_| true),
        retry_at: stopping.map(|_| txn.now + limits::STOP_TIMEOUT),
        ..TaskRecord::default()
    };
    wait_for_run(txn, key, &new_key, &mut cleanup)?;

    // What it cleans up may still be in use by the task that had the key before.
    if let Some(earlier_key) = &task.predecessor
        && let Some(earlier) = txn.get::<TaskRecord>(earlier_key)?
        && earlier.key == task.key
    {
        wait_for_ending(txn, earlier_key, &earlier, &new_key, &mut cleanup)?;
    }
    // That task may need the group's place first.
    if member.is_some_and(Membership::is_ordered) && cleanup.waits_for.is_none() {
        group::wait_for_cleanup(txn, &mut cleanup)?;
    }
    enqueue(txn, &new_key, cleanup).map(drop)
}

/// Derives a new task's ID from another's, because the rules have no random numbers. Its short ID is free. Returns its
/// sequence number too.
pub(in crate::machine) fn choose_id(txn: &mut Transaction<'_>, task: &Id) -> TransactionResult<(Id, u64)> {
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

    if task.cleanup.is_none()
        && let Some(run) = txn.get_typed::<StoppingRun>(&key)?
        && run.token == token.0
        && !run.is_outdated
    {
        return Ok((key, task));
    }

    // A retry changes the status, and any later ending replaces the token.
    if task.status == TaskStatus::Cancelled
        && task.stopping == Some(token)
        && let Some(last) = &task.last_cleanup
        && let Some(cleanup) = txn.get::<TaskRecord>(last)?
        && cleanup.is_unclaimed.is_some()
    {
        return Ok((key, task));
    }
    Err(stale_claim(key, &task))
}

/// Lists the cleanups that whatever follows a finished task has to wait for: its latest, and any that it was still
/// waiting for itself.
pub(in crate::machine) fn list_unfinished(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<Vec<String>> {
    let mut candidates = Vec::from_iter(task.last_cleanup.clone());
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
            Some(ended) if ended.status.is_retriable() && ended.last_cleanup.as_deref() == Some(key) => Ok(()),
            _ => Err(Refusal::WrongState {
                noun: Noun::Task,
                id: key.to_owned(),
                actual: "outdated".to_owned(),
                expected: "its task's latest cleanup".to_owned(),
            }
            .into()),
        };
    }

    if let Some(last) = task.last_cleanup.clone()
        && !txn.has_finished(&last)?
        && txn
            .get::<DependencyRecord>(&DependencyRecord::key(&last, key))?
            .is_none()
    {
        add_dependency(txn, key, task, last, DependencyState::Open, None)?;
    }
    Ok(())
}

/// Returns whether a cleanup may still read a finished task's payload and steps.
pub(in crate::machine) fn is_needed_by_cleanup(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &TaskRecord,
) -> TransactionResult<bool> {
    let Some(last) = task.last_cleanup.clone() else {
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

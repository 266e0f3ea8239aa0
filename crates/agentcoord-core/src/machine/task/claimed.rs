//! Helpers shared by the rules for claimed tasks: who holds a task, how its claim ends, and refusals.

use crate::error::{Noun, Refusal};
use crate::ids::Token;
use crate::machine::lock;
use crate::machine::transaction::{SessionActor, Transaction, TransactionError, TransactionResult};
use crate::record::TaskRecord;
use crate::task::{TaskChanged, TaskStatus};

/// Ends a claim and releases its locks. The task keeps its place in the order.
pub(in crate::machine) fn end_claim(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
) -> TransactionResult<()> {
    if let (Some(session), Some(token)) = (task.session.take(), task.token.take()) {
        lock::release_claim_locks(txn, &session, key, token)?;
    }

    task.agent = None;
    task.name = None;
    task.ticket = None;
    task.claimed_at = None;
    task.deadline = None;
    task.offer = None;
    Ok(())
}

/// Finds the task, provided that the acting session still holds it under this exact claim.
pub(in crate::machine) fn require_claim(
    txn: &mut Transaction<'_>,
    id: &str,
    token: Token,
) -> TransactionResult<(String, TaskRecord)> {
    let actor = txn.require_actor()?;
    require_claim_by(txn, &actor, id, token)
}

/// Like [`require_claim`], but for an acting session that's known to be live. It doesn't change anything.
pub(super) fn require_claim_by(
    txn: &mut Transaction<'_>,
    actor: &SessionActor,
    id: &str,
    token: Token,
) -> TransactionResult<(String, TaskRecord)> {
    let (key, task) = txn.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;

    // The session alone proves nothing, because it may have lost the task and claimed it again.
    if task.token != Some(token) || task.session.as_ref() != Some(&actor.id) {
        return Err(stale_claim(key, &task));
    }
    Ok((key, task))
}

pub(super) fn stale_claim(key: String, task: &TaskRecord) -> TransactionError {
    Refusal::Stale {
        noun: Noun::Task,
        id: key,
        owner: holder_name(task),
        current: task.token,
    }
    .into()
}

/// Returns the name of a task's holder. A finished task has no holder, although it keeps the last one's name.
pub(super) fn holder_name(task: &TaskRecord) -> Option<String> {
    task.session.as_ref().and(task.name.clone())
}

pub(super) fn require_status(key: &str, actual: TaskStatus, expected: TaskStatus) -> TransactionResult<()> {
    if actual == expected {
        return Ok(());
    }
    Err(wrong_state(key, actual, expected.word()))
}

pub(in crate::machine) fn wrong_state(key: &str, actual: TaskStatus, expected: &str) -> TransactionError {
    Refusal::WrongState {
        noun: Noun::Task,
        id: key.to_owned(),
        actual: actual.word().to_owned(),
        expected: expected.to_owned(),
    }
    .into()
}

pub(super) fn changed_reply(key: String, status: TaskStatus) -> TaskChanged {
    TaskChanged { key, status }
}

//! Helpers shared by the rules for claimed tasks: who holds a task, how its claim ends, and refusals.

use crate::error::{Noun, Refusal};
use crate::ids::Token;
use crate::machine::lock;
use crate::machine::step::{Acting, Ruled, Step, Stop};
use crate::record::TaskRecord;
use crate::task::{TaskChanged, TaskStatus};

/// Ends a claim and releases its locks. The task keeps its place in the order.
pub(super) fn free(step: &mut Step<'_>, key: &str, task: &mut TaskRecord) -> Ruled<()> {
    if let (Some(session), Some(token)) = (task.session.take(), task.token.take()) {
        lock::end_claim(step, &session, key, token)?;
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
pub(super) fn owned(step: &mut Step<'_>, typed: &str, token: Token) -> Ruled<(String, TaskRecord)> {
    let acting = step.acting()?;
    owned_by(step, &acting, typed, token)
}

/// Like [`owned`], but for an acting session that's known to be live. It doesn't change anything.
pub(super) fn owned_by(step: &mut Step<'_>, acting: &Acting, typed: &str, token: Token) -> Ruled<(String, TaskRecord)> {
    let (key, task) = step.resolve::<TaskRecord>(Noun::Task, typed, |t| &t.id)?;
    // The session alone proves nothing, because it may have lost the task and claimed it again.
    if task.token != Some(token) || task.session.as_ref() != Some(&acting.id) {
        return Err(Refusal::Stale {
            noun: Noun::Task,
            id: key,
            owner: holder(&task),
            current: task.token,
        }
        .into());
    }
    Ok((key, task))
}

/// Returns the name of a task's holder. A finished task has no holder, although it keeps the last one's name.
pub(super) fn holder(task: &TaskRecord) -> Option<String> {
    task.session.as_ref().and(task.name.clone())
}

pub(super) fn expect(key: &str, actual: TaskStatus, expected: TaskStatus) -> Ruled<()> {
    if actual == expected {
        return Ok(());
    }
    Err(wrong_state(key, actual, expected.word()))
}

pub(super) fn wrong_state(key: &str, actual: TaskStatus, expected: &str) -> Stop {
    let (actual, expected) = (actual.word().to_owned(), expected.to_owned());
    Refusal::WrongState {
        noun: Noun::Task,
        id: key.to_owned(),
        actual,
        expected,
    }
    .into()
}

pub(super) fn changed(key: String, status: TaskStatus) -> TaskChanged {
    TaskChanged { key, status }
}

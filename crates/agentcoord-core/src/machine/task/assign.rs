//! Lets a person take a task from its holder and give it to another agent or put it back in the queue.

use super::claimed::{changed_reply, end_claim, holder_name, wrong_state};
use super::dispatch::{begin_claim, make_ready, notify_claim};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Ticket;
use crate::machine::lock::notify_session;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::op::Actor;
use crate::principal::Principal;
use crate::record::TaskRecord;
use crate::task::{AssignTask, TaskChanged, TaskStatus};

pub(in crate::machine) fn assign(txn: &mut Transaction<'_>, request: AssignTask) -> TransactionResult<TaskChanged> {
    let Actor::Human(person) = &txn.call.actor else {
        return Err(Policy::HumansOnly.into());
    };
    let person = Principal::Person(person).to_string();
    let (key, mut task) = txn.resolve::<TaskRecord>(Noun::Task, &request.key, |record| &record.id)?;
    require_assignable(&key, task.status, &request)?;

    let recipient = match &request.to {
        Some(id) => Some((id, txn.require_session(id)?)),
        None => None,
    };
    // A session that has only been offered the task doesn't hold it yet, so it can still be given the task.
    let is_same_session = request.to.is_some() && task.session == request.to;
    if is_same_session && task.offer.is_none() {
        let holder = holder_name(&task).unwrap_or_default();
        return Err(Refusal::Held {
            noun: Noun::Task,
            id: key,
            holder,
        }
        .into());
    }

    take_from_holder(txn, &key, &mut task, &person)?;

    let Some((id, session)) = recipient else {
        let status = make_ready(txn, &key, task)?;
        return Ok(changed_reply(key, status));
    };

    let ticket = Ticket::of(&txn.call.client, txn.call.request);
    begin_claim(txn, &mut task, id, &session.agent, &session.name, ticket)?;
    // The request's lease is only a fallback for tasks that don't have their own.
    task.deadline = task.lease.or(request.fallback).map(|lease| txn.now + lease);
    txn.put(&key, &task)?;

    let notice = format!("{person} has given you the task {key}: {}", task.title);
    notify_session(txn, id, notice)?;
    Ok(changed_reply(key, TaskStatus::Claimed))
}

/// Refuses the request unless the task's status allows it.
fn require_assignable(key: &str, status: TaskStatus, request: &AssignTask) -> TransactionResult<()> {
    match (status, &request.to) {
        (TaskStatus::Claimed | TaskStatus::InProgress, _) => Ok(()),
        // A pending task can be given to an agent, but it can't be put back in the queue, because it's already there.
        (TaskStatus::Pending, Some(_)) => Ok(()),
        (_, Some(_)) => Err(wrong_state(key, status, "pending, claimed or in_progress")),
        (_, None) => Err(wrong_state(key, status, "claimed or in_progress")),
    }
}

/// Ends the task's claim or offer, if it has one, and notifies the session that loses it.
fn take_from_holder(
    txn: &mut Transaction<'_>,
    key: &str,
    task: &mut TaskRecord,
    person: &str,
) -> TransactionResult<()> {
    let Some(session) = task.session.clone() else {
        return Ok(());
    };

    let is_offer = task.offer.is_some();
    notify_claim(txn, task.ticket.clone(), is_offer)?;
    if !is_offer {
        let notice = format!("{person} has taken the task {key} from you: {}", task.title);
        notify_session(txn, &session, notice)?;
    }

    end_claim(txn, key, task)?;
    // The agent didn't fail, so the attempt doesn't count.
    task.attempt = task.attempt.saturating_sub(1);
    Ok(())
}

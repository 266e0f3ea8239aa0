//! Lets a person take a task from its holder and give it to another agent or put it back in the queue.

use super::claimed::{changed, free, holder, wrong_state};
use super::dispatch::{ready, take, tell};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::Ticket;
use crate::machine::lock::notify;
use crate::machine::step::{Ruled, Step, stale_session};
use crate::op::Actor;
use crate::record::TaskRecord;
use crate::task::{AssignTask, TaskChanged, TaskStatus};

pub(in crate::machine) fn assign(step: &mut Step<'_>, body: AssignTask) -> Ruled<TaskChanged> {
    let Actor::Human(person) = &step.call.actor else {
        return Err(Policy::HumansOnly.into());
    };
    let person = format!("human:{person}");
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, &body.key, |t| &t.id)?;
    // A pending task is already in the queue.
    let may = matches!(task.status, TaskStatus::Claimed | TaskStatus::InProgress);
    if !may && (task.status != TaskStatus::Pending || body.to.is_none()) {
        let expected = if body.to.is_some() {
            "pending, claimed or in_progress"
        } else {
            "claimed or in_progress"
        };
        return Err(wrong_state(&key, task.status, expected));
    }
    let to = match &body.to {
        Some(id) => Some((id, step.live_session(id)?.ok_or_else(|| stale_session(id))?)),
        None => None,
    };
    let is_offer = task.offer.is_some();
    if body.to.is_some() && task.session == body.to && !is_offer {
        let holder = holder(&task).unwrap_or_default();
        return Err(Refusal::Held {
            noun: Noun::Task,
            id: key,
            holder,
        }
        .into());
    }
    if let Some(session) = task.session.clone() {
        tell(step, task.ticket.clone(), is_offer)?;
        if !is_offer {
            notify(
                step,
                &session,
                format!("{person} has taken the task {key} from you: {}", task.title),
            )?;
        }
        free(step, &key, &mut task)?;
        // The agent didn't fail, so the attempt doesn't count.
        task.attempt = task.attempt.saturating_sub(1);
    }
    let Some((id, session)) = to else {
        ready(step, &key, task)?;
        return Ok(changed(key, TaskStatus::Pending));
    };
    let ticket = Ticket::of(&step.call.client, step.call.request);
    take(step, &mut task, id, &session.agent, &session.name, ticket)?;
    task.deadline = task.lease.or(body.fallback).map(|lease| step.now + lease);
    step.put(&key, &task)?;
    notify(
        step,
        id,
        format!("{person} has given you the task {key}: {}", task.title),
    )?;
    Ok(changed(key, TaskStatus::Claimed))
}

//! The rules for the task queue, covering a task's whole lifecycle. [`dispatch`] matches tasks with claims, [`choice`]
//! picks the tasks that a claim takes, [`assign`] lets people reassign tasks, [`completion`] completes or fails them,
//! [`retry`] handles lost attempts, and [`dependency`] handles tasks that wait for others.

mod assign;
mod choice;
mod claimed;
mod completion;
mod dependency;
mod dispatch;
mod edit;
mod retry;

pub(super) use assign::assign;
use claimed::{changed, free, owned, wrong_state};
pub(super) use completion::{complete, fail, turn};
use dependency::finish;
pub(super) use dependency::update_dependents;
pub(super) use dispatch::{claim, confirm, drop_ticket, give_up, withdraw};
use dispatch::{enqueue, hand_over, miss, ready, tell};
pub(super) use edit::{edit, update};
pub(super) use retry::{crash, redrive};

use crate::error::Noun;
use crate::limits;
use crate::machine::lock;
use crate::machine::step::{Ruled, Step, stale_session};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::{
    CancelTask, CreateTasks, Created, CreatedTask, DelegateTask, ExtendTask, NewTask, ProgressTask, ReleaseTask,
    SettleTask, SnoozeTask, StartTask, TaskChanged, TaskStatus, WakeTask,
};

pub(super) fn create(step: &mut Step<'_>, body: CreateTasks) -> Ruled<Created> {
    let created_by = step.principal()?;
    let mut items = Vec::with_capacity(body.tasks.len());
    for task in body.tasks {
        items.push(create_one(step, task, &created_by)?);
    }
    Ok(Created { items })
}

fn create_one(step: &mut Step<'_>, new: NewTask, created_by: &str) -> Ruled<CreatedTask> {
    let idempotency = new.key.as_deref().map(KeyRecord::of_task);
    if let Some(known) = step.known_under(idempotency.as_deref(), &new.digest)? {
        return Ok(CreatedTask {
            key: known.key,
            duplicate: true,
        });
    }
    let key = step.free_key::<TaskRecord>(&new.id, |t| &t.id)?;
    let (digest, depends_on) = (new.digest.clone(), new.depends_on.clone());
    let created_by = created_by.to_owned();
    let mut task = TaskRecord {
        seq: step.next_seq(),
        created_by,
        created_at: step.wall,
        ..new.into()
    };
    step.remember_key(idempotency, key.clone(), digest, limits::KEY_TTL)?;
    // Link before storing the task, so that it can't depend on itself and dependencies never form a cycle.
    dependency::link(step, &key, &mut task, &depends_on)?;
    enqueue(step, &key, task)?;
    Ok(CreatedTask { key, duplicate: false })
}

pub(super) fn start(step: &mut Step<'_>, body: StartTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    task.status = TaskStatus::InProgress;
    step.put(&key, &task)?;
    Ok(changed(key, task.status))
}

pub(super) fn progress(step: &mut Step<'_>, body: ProgressTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    task.status = TaskStatus::InProgress;
    task.note = body.note.or(task.note);
    task.percent = body.percent.or(task.percent);
    step.put(&key, &task)?;
    Ok(changed(key, task.status))
}

pub(super) fn extend(step: &mut Step<'_>, body: ExtendTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    task.deadline = Some(step.now + body.lease);
    step.put(&key, &task)?;
    Ok(changed(key, task.status))
}

pub(super) fn delegate(step: &mut Step<'_>, body: DelegateTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    step.live_session(&body.to)?.ok_or_else(|| stale_session(&body.to))?;

    if let Some(previous) = task.session.replace(body.to) {
        lock::end_claim(step, &previous, &key, body.token)?;
    }
    task.deadline = body.lease.map(|lease| step.now + lease);
    task.note = body.note;

    step.put(&key, &task)?;
    Ok(changed(key, task.status))
}

pub(super) fn settle(step: &mut Step<'_>, body: SettleTask) -> Ruled<TaskChanged> {
    step.principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, &body.key, |t| &t.id)?;
    // A claimed task belongs to its agent, which has to complete it.
    if !matches!(
        task.status,
        TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
    ) {
        return Err(wrong_state(&key, task.status, "blocked, scheduled or pending"));
    }
    task.note = body.note.or(task.note);
    finish(step, &key, task, TaskStatus::Completed)?;
    Ok(changed(key, TaskStatus::Completed))
}

pub(super) fn wake(step: &mut Step<'_>, body: WakeTask) -> Ruled<TaskChanged> {
    step.principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, &body.key, |t| &t.id)?;
    if task.status != TaskStatus::Scheduled {
        return Err(wrong_state(&key, task.status, "scheduled"));
    }

    (task.retry_at, task.note) = (None, None);
    let status = enqueue(step, &key, task)?;
    Ok(changed(key, status))
}

pub(super) fn cancel(step: &mut Step<'_>, body: CancelTask) -> Ruled<TaskChanged> {
    let by = step.principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, &body.key, |t| &t.id)?;
    if matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled) {
        return Err(wrong_state(
            &key,
            task.status,
            "blocked, scheduled, pending, claimed, in_progress, failed or dead",
        ));
    }
    task.error = Some(match body.reason {
        Some(reason) => format!("cancelled by {by}: {reason}"),
        None => format!("cancelled by {by}"),
    });
    // Finishing the task clears both.
    let (ticket, offered) = (task.ticket.clone(), task.offer.is_some());
    finish(step, &key, task, TaskStatus::Cancelled)?;
    tell(step, ticket, offered)?;
    Ok(changed(key, TaskStatus::Cancelled))
}

pub(super) fn release(step: &mut Step<'_>, body: ReleaseTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    free(step, &key, &mut task)?;
    // A worker that gives a task back hasn't failed, so the attempt doesn't count.
    task.attempt = task.attempt.saturating_sub(1);
    ready(step, &key, task)?;
    Ok(changed(key, TaskStatus::Pending))
}

/// Leaves the task in the same state as a backoff does, which earlier releases already understand.
pub(super) fn snooze(step: &mut Step<'_>, body: SnoozeTask) -> Ruled<TaskChanged> {
    let (key, mut task) = owned(step, &body.key, body.token)?;
    free(step, &key, &mut task)?;

    task.attempt = task.attempt.saturating_sub(1);
    task.retry_at = Some(step.now + body.delay);
    task.note = body.reason;
    task.percent = None;

    let status = enqueue(step, &key, task)?;
    Ok(changed(key, status))
}

/// Handles a task that's due: its claim or offer has expired, its start time has arrived, or it still has to be offered
/// to more waiting claims.
pub(super) fn overdue(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(mut task) = step.get::<TaskRecord>(key)? else {
        return Ok(());
    };
    if task.search.is_some() {
        return hand_over(step, key, task);
    }
    if task.status == TaskStatus::Scheduled {
        return enqueue(step, key, task).map(drop);
    }
    // After a backend switch, the waiter may still be reconnecting.
    if let Some(until) = step.prolonged(task.offer) {
        task.offer = Some(until);
        return step.put(key, &task);
    }
    match task.ticket {
        Some(ticket) if task.offer.is_some() => miss(step, ticket.as_str())?,
        // The holder is notified through its claim's ticket.
        Some(ticket) => step.wake(ticket.as_str()),
        None => {}
    }
    crash(step, key, "its lease ended", false)
}

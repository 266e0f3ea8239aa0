//! Decides where an unclaimed task waits.

use super::dispatch::make_ready;
use super::{group, paused};
use crate::engine::LEADER;
use crate::machine::step::{Step, StepResult};
use crate::record::TaskRecord;
use crate::task::{Hold, TaskStatus};

/// Stores a task as blocked if it's waiting for dependencies, as scheduled if it's waiting for its start time or
/// backoff, and otherwise as ready, unless its group or a pause holds it back.
pub(in crate::machine) fn enqueue(step: &mut Step<'_>, key: &str, mut task: TaskRecord) -> StepResult<TaskStatus> {
    let member = group::find_membership(step, &task)?;
    let start_at = task.not_before.filter(|at| *at > step.wall);

    // A backoff is dropped once it has ended, or if the task has to wait for its start time anyway.
    if start_at.is_some() || task.retry_at.is_some_and(|at| at <= step.now) {
        task.retry_at = None;
    }

    if task.waits_for.is_some() {
        task.status = TaskStatus::Blocked;
    } else if start_at.is_some() || task.retry_at.is_some() {
        task.status = TaskStatus::Scheduled;

        // The leader is asleep until the next deadline that it knew about.
        let is_sooner = start_at.is_some_and(|at| at < step.state.next_calendar)
            || task.retry_at.is_some_and(|at| at < step.state.next_due);
        if is_sooner {
            step.wake(LEADER);
        }
    } else if let Some(member) = &member {
        return group::join(step, key, task, member);
    } else {
        return make_ready(step, key, task);
    }

    step.put(key, &task)?;
    if let Some(member) = &member
        && !member.is_ordered()
    {
        group::free_place(step, key, member)?;
    }
    Ok(task.status)
}

/// Takes a task out of the line that it's held in, and returns whether there was one. The caller then stores the task.
pub(super) fn leave_line(step: &mut Step<'_>, key: &str, task: &mut TaskRecord) -> StepResult<bool> {
    match task.facts().hold() {
        Some(Hold::Group) => group::leave_line(step, key, task)?,
        Some(Hold::Pause) => paused::leave_line(step, key, task)?,
        None => return Ok(false),
    }
    task.note = None;
    Ok(true)
}

//! Dependencies: a task waits until everything that it depends on has completed.
//!
//! Each dependency is a record whose state tracks the task being waited for. The dependent counts the ones that aren't
//! done, and is unblocked when that reaches zero.

use super::claimed::end_claim;
use super::group;
use super::placement::enqueue;
use crate::engine::LEADER;
use crate::error::Noun;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::work::Cue;
use crate::record::{DependencyRecord, TaskRecord};
use crate::table::index;
use crate::task::{DependencyState, TaskStatus};

/// Links a new task to the tasks that it depends on.
pub(super) fn link_dependencies(
    step: &mut Step<'_>,
    key: &str,
    task: &mut TaskRecord,
    depends_on: &[String],
) -> StepResult<()> {
    for id in depends_on {
        let (dependency, found) = step.resolve::<TaskRecord>(Noun::Task, id, |record| &record.id)?;
        let edge = DependencyRecord::key(&dependency, key);
        // The list may name the same task by IDs of different lengths.
        if step.get::<DependencyRecord>(&edge)?.is_none() {
            let state = DependencyState::of(found.status);
            let record = DependencyRecord {
                dependency,
                dependent: key.to_owned(),
                state,
            };
            step.put(&edge, &record)?;
            count_dependency(task, state, 1);
        }
    }
    Ok(())
}

/// Updates the dependencies on a task to match its current state, and unblocks dependents that have nothing left to
/// wait for.
///
/// A task can have any number of dependents. If one step can't update them all, the task becomes due again immediately.
pub(in crate::machine) fn update_dependents(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    let Some(mut task) = step.get::<TaskRecord>(key)? else {
        return Ok(());
    };
    // This runs whenever a task finishes, so skip the search if no task is waiting for another.
    if step.state.counts.dependencies == 0 && task.dependents_due.is_none() {
        return Ok(());
    }

    // A completed task is never retried, so nothing leaves `Done`.
    let to = DependencyState::of(task.status);
    let mut due = None;
    for from in [DependencyState::Open, DependencyState::Lost] {
        if from == to {
            continue;
        }

        // Scan one more than a step can update, to find out whether anything is left.
        for entry in step.scan(&index::dependents(key, from.word()), limits::WORK_PER_STEP + 1)? {
            if step.is_full() {
                // Due now and no earlier, so that a large import's dependents don't get ahead of expired locks and
                // claims.
                due = Some(step.now);
                break;
            }
            change_dependency(step, entry.key(), to)?;
        }
    }

    if due.is_some() {
        // The leader is asleep until the next deadline that it knew about.
        step.wake(LEADER);
    }
    if task.dependents_due != due {
        task.dependents_due = due;
        step.put(key, &task)?;
    }
    Ok(())
}

/// Changes a dependency's state and updates its dependent.
fn change_dependency(step: &mut Step<'_>, edge: &str, to: DependencyState) -> StepResult<()> {
    let Some(mut dependency) = step.get::<DependencyRecord>(edge)? else {
        return Ok(());
    };
    let from = std::mem::replace(&mut dependency.state, to);
    step.put(edge, &dependency)?;

    let key = dependency.dependent;
    let Some(mut task) = step.get::<TaskRecord>(&key)? else {
        return Ok(());
    };
    count_dependency(&mut task, from, -1);
    count_dependency(&mut task, to, 1);
    if to == DependencyState::Lost {
        step.work.cue_origin(task.key.as_deref());
    } else if from == DependencyState::Lost
        && let Some(origin) = task.facts().origin()
    {
        step.work.cue(Cue::TargetRevived, origin.task);
    }

    // A dependent that was cancelled in the meantime stays cancelled.
    if task.status == TaskStatus::Blocked && task.waits_for.is_none() {
        return enqueue(step, &key, task).map(drop);
    }
    step.put(&key, &task)
}

/// Stops a task from waiting for lost dependencies that have been deleted. Returns whether it had any.
pub(super) fn drop_deleted_dependencies(step: &mut Step<'_>, key: &str, task: &mut TaskRecord) -> StepResult<bool> {
    let mut dropped = false;
    for entry in step.scan(&index::needs(key), limits::DEPENDENCIES)? {
        if let Some(edge) = step.get::<DependencyRecord>(entry.key())?
            && edge.state == DependencyState::Lost
            && step.get::<TaskRecord>(&edge.dependency)?.is_none()
        {
            step.delete::<DependencyRecord>(entry.key())?;
            count_dependency(task, edge.state, -1);
            dropped = true;
        }
    }
    Ok(dropped)
}

/// Adds a dependency to a task's counters (`delta` is 1) or removes it (`delta` is -1).
fn count_dependency(task: &mut TaskRecord, state: DependencyState, delta: i64) {
    // Zero is stored as `None`.
    let adjust = |counter: &mut Option<u32>| {
        let sum = i64::from(counter.unwrap_or(0)) + delta;
        *counter = u32::try_from(sum).ok().filter(|sum| *sum > 0);
    };

    if state != DependencyState::Done {
        adjust(&mut task.waits_for);
    }
    if state == DependencyState::Lost {
        adjust(&mut task.lost);
    }
}

/// Moves a task to a terminal state. Its last holder's name is kept, but the claim ends and nothing more is due.
pub(super) fn finish_task(step: &mut Step<'_>, key: &str, mut task: TaskRecord, status: TaskStatus) -> StepResult<()> {
    let name = task.name.take();
    let agent = task.agent.take();
    end_claim(step, key, &mut task)?;
    task.name = name;
    task.agent = agent;

    task.search = None;
    task.retry_at = None;
    task.status = status;
    task.completed_at = Some(step.wall);
    step.work.cue_origin(task.key.as_deref());

    let member = group::find_membership(step, &task)?;
    if let Some(member) = &member {
        // Finished tasks are listed in the order in which they were created.
        task.seq = member.seq;
    }

    step.put(key, &task)?;
    // This reads the stored task, so it has to come after the write. It also comes before the group moves on, because a
    // dependent may be next in that group.
    update_dependents(step, key)?;
    match &member {
        Some(member) => group::free_place(step, key, member),
        None => Ok(()),
    }
}

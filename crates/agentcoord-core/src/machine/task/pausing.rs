//! Begins and ends pauses. Either takes effect at once, and a *sweep* then moves the tasks, one batch per step.

use super::dispatch::make_ready;
use super::group;
use super::line::{Line, sweep_later};
use super::paused::{is_paused, set_aside};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::table::Range;
use crate::task::facts::flow::parse_group_tag;
use crate::task::{Hold, Pause, PauseTasks, ResumeTasks, SweepTasks, Swept};
use crate::time::NEVER;

pub(in crate::machine) fn pause(step: &mut Step<'_>, request: PauseTasks) -> StepResult<Swept> {
    let by = step.require_principal()?;
    let name = Pause::name(&request.tag);
    let earlier = step.get_typed::<Pause>(&name)?;
    let has_changed = earlier.is_none();

    if has_changed || request.reason.is_some() {
        let pause = Pause {
            tag: request.tag.clone(),
            by,
            reason: request.reason,
            since: earlier.map_or(step.wall, |earlier| earlier.since),
        };
        step.put_typed(&name, &pause, NEVER)?;
        step.work.has_pauses = None;
    }

    let has_more = sweep_tag(step, &request.tag)?;
    Ok(Swept { has_changed, has_more })
}

pub(in crate::machine) fn resume(step: &mut Step<'_>, request: ResumeTasks) -> StepResult<Swept> {
    step.require_principal()?;
    let has_changed = step.delete_if_stored::<KeyRecord>(&KeyKind::Pause.key(Pause::name(&request.tag)))?;
    step.work.has_pauses = None;

    let has_more = sweep_tag(step, &request.tag)?;
    Ok(Swept { has_changed, has_more })
}

pub(in crate::machine) fn sweep(step: &mut Step<'_>, request: SweepTasks) -> StepResult<Swept> {
    Ok(Swept {
        has_changed: false,
        has_more: sweep_tag(step, &request.tag)?,
    })
}

/// Moves as many of a tag's tasks to where they belong as fit in this step. Returns whether any are left.
pub(in crate::machine) fn sweep_tag(step: &mut Step<'_>, tag: &str) -> StepResult<bool> {
    let reminder = KeyKind::Sweep.key(tag);
    step.delete_if_stored::<KeyRecord>(&reminder)?;

    if is_paused(step, tag)? {
        set_ready_tasks_aside(step, tag)?;
    } else {
        bring_tasks_back(step, tag)?;
    }
    if let Some(name) = parse_group_tag(tag) {
        group::refill(step, name)?;
    }
    Ok(step.get::<KeyRecord>(&reminder)?.is_some())
}

fn set_ready_tasks_aside(step: &mut Step<'_>, tag: &str) -> StepResult<()> {
    for entry in step.scan(&Range::under(&["ready", tag]), limits::WORK_PER_STEP + 1)? {
        if step.is_full() {
            return sweep_later(step, tag);
        }
        if let Some(task) = step.get::<TaskRecord>(entry.key())? {
            set_aside(step, tag, entry.key(), task)?;
        }
    }
    Ok(())
}

fn bring_tasks_back(step: &mut Step<'_>, tag: &str) -> StepResult<()> {
    let line = Line::new(Hold::Pause, tag);
    for position in line.front(step, limits::WORK_PER_STEP + 1)? {
        if step.is_full() {
            return sweep_later(step, tag);
        }
        if let Some((key, task)) = line.take(step, &position)? {
            make_ready(step, &key, task)?;
        }
    }
    Ok(())
}

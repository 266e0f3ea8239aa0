//! Finds out whether a task is paused, and moves it aside if so. Every claim and every offer checks.

use super::line::Line;
use crate::agent::ANY_TAG;
use crate::key_table::KeyKind;
use crate::machine::step::{Step, StepResult};
use crate::record::{KeyRecord, TaskRecord};
use crate::task::{Hold, Pause};

/// Returns the tag of a pause that applies to a task.
pub(super) fn find_pause(step: &mut Step<'_>, task: &TaskRecord) -> StepResult<Option<String>> {
    if step.work.has_pauses.is_none() {
        let first = step.scan(&KeyKind::Pause.entries_under(Pause::FOLDER), 1)?;
        step.work.has_pauses = Some(!first.is_empty());
    }
    if step.work.has_pauses == Some(false) {
        return Ok(None);
    }

    for tag in pausable_tags(task) {
        if is_paused(step, tag)? {
            return Ok(Some(tag.to_owned()));
        }
    }
    Ok(None)
}

pub(super) fn is_paused(step: &mut Step<'_>, tag: &str) -> StepResult<bool> {
    Ok(step.get::<KeyRecord>(&KeyKind::Pause.key(Pause::name(tag)))?.is_some())
}

/// Moves a ready task to a pause's line. It keeps its sequence number, and any place that it has in a group.
pub(super) fn set_aside(step: &mut Step<'_>, tag: &str, key: &str, task: TaskRecord) -> StepResult<()> {
    Line::new(Hold::Pause, tag).add(step, &task.order(), key, task)
}

pub(super) fn leave_line(step: &mut Step<'_>, key: &str, task: &TaskRecord) -> StepResult<()> {
    pausable_tags(task).try_for_each(|tag| Line::new(Hold::Pause, tag).remove(step, &task.order(), key))
}

fn pausable_tags(task: &TaskRecord) -> impl Iterator<Item = &str> {
    std::iter::once(ANY_TAG).chain(task.tags.iter().map(String::as_str))
}

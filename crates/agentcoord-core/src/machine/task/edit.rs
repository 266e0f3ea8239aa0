//! Changes to what a task is about: some of its fields with `edit`, or all of them with `update`.

use super::claimed::changed;
use super::dispatch::ready;
use crate::error::{Noun, Refusal};
use crate::machine::step::{Ruled, Step};
use crate::record::TaskRecord;
use crate::task::{EditTask, TaskChanged, TaskStatus, UpdateTask};

pub(in crate::machine) fn edit(step: &mut Step<'_>, body: EditTask) -> Ruled<TaskChanged> {
    step.principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, body.id.as_str(), |t| &t.id)?;

    task.title = body.title.unwrap_or(task.title);
    task.priority = body.priority.unwrap_or(task.priority);
    task.tags = body.tags.unwrap_or(task.tags);
    task.issue = body.issue.or(task.issue);
    if body.text.is_some() || body.remove_description {
        replace_description(step, &mut task, body.text);
    }

    put_edited(step, key, task)
}

pub(in crate::machine) fn update(step: &mut Step<'_>, body: UpdateTask) -> Ruled<TaskChanged> {
    step.principal()?;
    let (key, mut task) = step.resolve::<TaskRecord>(Noun::Task, &body.key, |t| &t.id)?;
    // The description is stored under the ID.
    if task.id != body.id {
        return Err(Refusal::NotFound {
            noun: Noun::Task,
            id: body.id.to_string(),
        }
        .into());
    }

    task.title = body.title;
    task.tags = body.tags;
    task.issue = body.issue;
    replace_description(step, &mut task, body.text);

    put_edited(step, key, task)
}

/// Points a task at the description that's stored under `name`, or at none, and deletes its old one.
fn replace_description(step: &mut Step<'_>, task: &mut TaskRecord, name: Option<String>) {
    // A step deletes blobs after storing the new ones, so an unchanged description must not be deleted.
    if task.has_description == Some(true) && task.text != name {
        step.delete_blob("task", &task.id, task.description_name());
    }

    task.has_description = name.is_some().then_some(true);
    task.text = name;
}

fn put_edited(step: &mut Step<'_>, key: String, task: TaskRecord) -> Ruled<TaskChanged> {
    let status = task.status;

    // With new tags, a pending task may match a waiting claim.
    if status == TaskStatus::Pending {
        ready(step, &key, task)?;
    } else {
        step.put(&key, &task)?;
    }
    Ok(changed(key, status))
}

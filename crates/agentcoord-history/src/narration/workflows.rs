//! Describes the events in which a task saves a step, starts a wait or is restarted.

use agentcoord::core::record::{Event, KeyRecord, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::workflow::{Origin, SpawnSubtasks};

use super::sentences::{describe_approval_event, label_task};
use super::subjects::{find_subject_approval, find_subject_tasks};
use crate::records::{reply, written_records};

pub(super) fn describe_workflow_event(event: &Event, verb: &str, who: &str) -> Option<String> {
    Some(match verb {
        "save" => {
            let task = find_saving_task(event)?;
            format!("{who} saved step {} of {}", task.note.as_deref()?, label_task(&task))
        }
        "ask" => {
            let request = describe_approval_event(event, "request", who)?;
            format!("{request} (task {})", find_workflow_task(event)?)
        }
        "spawn" => {
            let parent = find_workflow_task(event)?;
            match &find_new_subtasks(event)[..] {
                [subtask] => format!("{who} added {} as a subtask of {parent}", label_task(subtask)),
                subtasks => format!("{who} added {} subtasks to {parent}", subtasks.len()),
            }
        }
        "park" => {
            let task = find_subject_tasks(event, verb).pop()?;
            format!("{who} left {} {}", label_task(&task), task.wait()?)
        }
        "restart" => {
            let task = find_subject_tasks(event, verb).pop()?;
            format!("{who} retried {} from the start", label_task(&task))
        }
        _ => return None,
    })
}

/// Finds the short ID of the task that a `workflow/…` event is about.
pub(super) fn find_workflow_task(event: &Event) -> Option<String> {
    let origin = match event.verb.strip_prefix("workflow/")? {
        "ask" => find_subject_approval(event)?.record.key,
        "spawn" => find_new_subtasks(event).pop()?.record.key,
        "save" => return Some(find_saving_task(event)?.key),
        verb => return Some(find_subject_tasks(event, verb).pop()?.key),
    };
    Origin::from_key(origin.as_deref()).map(|origin| origin.task.to_owned())
}

/// Finds the task that has saved a function's result. Waits are saved too, but other events describe those.
fn find_saving_task(event: &Event) -> Option<Keyed<TaskRecord>> {
    written_records::<TaskRecord>(event).find(|task| {
        let prefix = format!("saved/{}/step/", task.id);
        written_records::<KeyRecord>(event).any(|step| step.key.starts_with(&prefix))
    })
}

fn find_new_subtasks(event: &Event) -> Vec<Keyed<TaskRecord>> {
    let created = reply::<SpawnSubtasks>(event)
        .map(|created| created.items)
        .unwrap_or_default();
    written_records(event)
        .filter(|task| created.iter().any(|new| new.key == task.key))
        .collect()
}

//! Reads tasks from the queue, tells what they're waiting for, and fits text into their fields and prompts.

use agentcoord::backend::Store;
use agentcoord::core::redact;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord_util::escape::{escape_block, excerpt};

use crate::error::Result;
use crate::marks::Mark;

/// Lists the tasks that have one of these tags and one of these statuses. An empty list matches anything.
pub(crate) async fn list_tasks(store: &Store, tags: &[String], statuses: &[TaskStatus]) -> Result<Vec<Task>> {
    let mut filter = TaskFilter {
        statuses: statuses.to_vec(),
        tags: tags.to_vec(),
        ..TaskFilter::default()
    };

    let mut tasks = Vec::new();
    loop {
        let page = store.tasks().list(&filter).await?;
        tasks.extend(page.items);
        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return Ok(tasks);
        }
    }
}

/// Lists all the tasks that aren't finished, in the order in which they were created.
pub async fn list_open_tasks(store: &Store) -> Result<Vec<Task>> {
    let open: Vec<TaskStatus> = TaskStatus::ALL
        .into_iter()
        .filter(|status| !status.is_final())
        .collect();
    let mut tasks = list_tasks(store, &[], &open).await?;
    tasks.sort_by_key(|task| task.seq);
    Ok(tasks)
}

/// Narrows down the tasks that have the same label. Each plan counts from `T1` again, so the label passes from a task
/// that's over to the one that a later run has.
pub fn drop_superseded(tasks: &mut Vec<Task>) {
    let Some(latest) = tasks
        .iter()
        .filter(|task| task.facts().is_part_of_run())
        .map(|task| task.seq)
        .max()
    else {
        return;
    };
    let is_over = |task: &Task| match task.status {
        TaskStatus::Completed | TaskStatus::Cancelled => true,
        // A failed task can be retried for as long as its run has it.
        status => status.is_final() && !task.facts().is_part_of_run(),
    };
    tasks.retain(|task| task.seq >= latest || !is_over(task));
}

/// Returns whether a task is snoozed for one of `tasks` that isn't finished, or has failed.
pub(crate) fn is_waiting_for_others<'a>(task: &Task, tasks: impl IntoIterator<Item = &'a Task>) -> bool {
    task.status == TaskStatus::Scheduled && tasks.into_iter().any(|other| waits_for(task, other) && is_open(other))
}

/// Returns whether a task still has to be waited for. A failed one does, because it can be retried.
pub(crate) fn is_open(task: &Task) -> bool {
    !matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled)
}

pub(crate) fn waits_for(task: &Task, other: &Task) -> bool {
    list_awaited_marks(task).any(|mark| mark == Mark::of_task(other))
}

pub(crate) fn list_awaited_marks(task: &Task) -> impl Iterator<Item = Mark> {
    task.facts().awaited_marks().map(Mark::new)
}

pub(crate) fn is_completed(task: &Task) -> bool {
    task.status == TaskStatus::Completed
}

/// Returns whether a task is unfinished, and is waiting neither for a person nor for any other of `tasks`.
pub(crate) fn can_make_progress(task: &Task, tasks: &[Task]) -> bool {
    if task.status.is_final() || task.facts().is_withheld() {
        return false;
    }
    // A run waits out a pause.
    if task.waits_for.is_some() || task.stranded {
        return false;
    }
    !task.facts().is_waiting_for_answer() && !is_waiting_for_others(task, tasks)
}

/// Makes any text fit into a task's one-line fields.
pub(crate) fn to_note(text: &str) -> String {
    excerpt(&redact::secrets(text))
}

/// Shortens a text to its last `max_bytes`, since a message ends with its conclusion and a command's output with its
/// result.
pub(crate) fn keep_end(text: &str, max_bytes: usize) -> &str {
    let start = (text.len().saturating_sub(max_bytes)..=text.len()).find(|at| text.is_char_boundary(*at));
    text[start.unwrap_or_default()..].trim()
}

/// Marks every line of a text as quoted, so that none can pass for a heading or a person's words.
pub(crate) fn quote(text: &str) -> String {
    let lines = text.trim_end().lines().map(|line| format!("> {}", escape_block(line)));
    lines.collect::<Vec<_>>().join("\n")
}

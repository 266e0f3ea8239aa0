//! Gives an item to each task that a plan has lost, or names without containing it, so that the schedule covers those.

use std::collections::BTreeSet;

use agentcoord::backend::Store;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};

use crate::item::{Item, ItemState};
use crate::matching::{ImportedTask, Matches, PlanHistory, derive_task_id};
use crate::origin::list_origins;
use crate::title::TaskLabel;

/// Appends those items, and resolves the unknown labels that they have. Returns the task of every item.
pub(super) async fn add_absent_items(
    store: &Store,
    items: &mut Vec<Item>,
    matches: Matches,
) -> agentcoord::Result<Vec<Option<ImportedTask>>> {
    let history = PlanHistory::new(items, &matches);
    let mut tasks = matches.by_item;
    let own_count = items.len();

    for task in matches.orphans {
        let state = if task.is_waiting() {
            ItemState::Deleted
        } else {
            ItemState::Unknown
        };
        items.push(Item {
            state,
            ..Item::titled(&task.record.title)
        });
        tasks.push(Some(task));
    }

    for group in 0..own_count {
        let Some(unknown) = items[group].unknown_label.clone() else {
            continue;
        };
        let Some(label) = TaskLabel::parse(&unknown.text) else {
            continue;
        };

        // Each plan counts from `T1` again, so another plan's labels only count if this one continues its numbers.
        let is_meant = |task: &ImportedTask| {
            label.starts(&task.record.title) && (unknown.is_earlier || !history.is_replaced_since(task))
        };
        let mut found = (own_count..tasks.len()).rfind(|&index| tasks[index].as_ref().is_some_and(is_meant));
        if found.is_none()
            && unknown.is_earlier
            && let Some(Task { key, record, .. }) = find_newest_task(store, &label).await?
        {
            found = Some(items.len());
            items.push(Item {
                state: ItemState::Unknown,
                ..Item::titled(&record.title)
            });
            tasks.push(Some(Keyed { key, record }.into()));
        }

        if let Some(index) = found {
            items[group].unknown_label = None;
            items[group].dependencies.push(index);
        }
    }
    Ok(tasks)
}

/// Appends an item for each queued task whose ID has left a tracker's file. Only a `plan_key` that's a path finds any,
/// since a list from stdin may be the result of a search.
pub(super) async fn add_deleted_entries(
    store: &Store,
    plan_key: &str,
    items: &mut Vec<Item>,
    tasks: &mut Vec<Option<ImportedTask>>,
) -> agentcoord::Result<()> {
    let known: BTreeSet<String> = tasks.iter().flatten().map(|task| task.record.key.clone()).collect();
    let prefix = format!("{plan_key}: ");
    let queued = vec![TaskStatus::Blocked, TaskStatus::Scheduled, TaskStatus::Pending];

    for (Task { key, record, .. }, origin) in list_origins(store, queued).await? {
        if let Some(id) = origin.strip_prefix(&prefix).and_then(|rest| rest.split(", ").next())
            && derive_task_id(plan_key, id) == record.id
            && !known.contains(&key)
        {
            items.push(Item {
                id: Some(id.to_owned()),
                state: ItemState::Deleted,
                ..Item::titled(&record.title)
            });
            tasks.push(Some(Keyed { key, record }.into()));
        }
    }
    Ok(())
}

async fn find_newest_task(store: &Store, label: &TaskLabel) -> agentcoord::Result<Option<Task>> {
    let mut filter = TaskFilter::default();
    let mut labelled = Vec::new();
    loop {
        let page = store.tasks().list(&filter).await?;
        labelled.extend(page.items.into_iter().filter(|task| label.starts(&task.title)));

        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return Ok(labelled.into_iter().max_by_key(|task| task.seq));
        }
    }
}

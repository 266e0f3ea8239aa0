//! Loads the tasks that earlier imports of a plan created.

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::{Id, IdPrefix};
use futures_util::future::try_join;

use super::identity::{IdAllocator, derive_numbered_task_id, derive_task_id, hash_context};
use super::imported_task::ImportedTask;
use super::matcher::{Matches, match_by_text};
use crate::item::Item;

/// The number of tasks in one lookup.
const LOOKUP_BATCH_TASKS: usize = 1_000;

/// The most tasks whose descriptions are read to find out whether someone changed their titles.
const MAX_RETITLED_TASKS: usize = 50;

/// The tasks of items that have no ids of their own.
#[derive(Debug, Default)]
struct NumberedTasks {
    /// In order of creation.
    tasks: Vec<ImportedTask>,
    /// The sequence number after the last one in use. Reusing a number would name an earlier task.
    next_number: usize,
}

/// Finds the existing task for each item, and returns an allocator for the ids of new ones.
#[boxed]
pub(crate) async fn find_imported_tasks(
    store: &Store,
    plan_key: &str,
    items: &[Item],
) -> agentcoord::Result<(Matches, IdAllocator)> {
    let matched_by_id = load_tasks_by_item_id(store, plan_key, items).await?;

    // An empty plan is searched too, because its earlier items may have left tasks behind.
    let is_numbered = |item: &Item| item.id.is_none() && !item.is_group();
    let numbered = if items.iter().all(Item::is_group) || items.iter().any(is_numbered) {
        load_numbered_tasks(store, plan_key, items.len()).await?
    } else {
        NumberedTasks::default()
    };

    let mut matches = match_by_text(items, matched_by_id, numbered.tasks);
    match_retitled_tasks(store, items, &mut matches).await?;
    Ok((matches, IdAllocator::new(plan_key, numbered.next_number)))
}

/// Matches the tasks that were given another title by hand, and whose items have a new description. An item's title and
/// the task's description together still give the hash that the last import stored.
async fn match_retitled_tasks(store: &Store, items: &[Item], matches: &mut Matches) -> agentcoord::Result<()> {
    let mut unmatched: Vec<(usize, String)> = (0..items.len())
        .filter(|&index| matches.by_item[index].is_none() && items[index].id.is_none() && !items[index].is_group())
        .map(|index| (index, hash_context(&items[index])))
        .collect();

    // The newest tasks are the likeliest to belong to the current plan.
    for orphan in (0..matches.orphans.len()).rev().take(MAX_RETITLED_TASKS) {
        let task = &matches.orphans[orphan];
        let is_neighbour = |context: &String| *context == task.fingerprint.context_hash;
        if task.is_pruned || !unmatched.iter().any(|(_, context)| is_neighbour(context)) {
            continue;
        }

        let id = IdPrefix::parse("id", &task.record.key)?;
        let mut former = Item {
            description: store.tasks().show(&id).await?.description,
            ..Item::default()
        };
        let position = unmatched.iter().position(|(index, context)| {
            former.title.clone_from(&items[*index].title);
            is_neighbour(context) && task.has_text_of(&former)
        });
        if let Some(position) = position {
            matches.by_item[unmatched.remove(position).0] = Some(matches.orphans.remove(orphan));
        }
    }
    Ok(())
}

/// Returns one element per item, which is `None` if the item has no id or no task.
async fn load_tasks_by_item_id(
    store: &Store,
    plan_key: &str,
    items: &[Item],
) -> agentcoord::Result<Vec<Option<ImportedTask>>> {
    let task_ids: Vec<Id> = items
        .iter()
        .filter_map(|item| item.id.as_deref())
        .map(|item_id| derive_task_id(plan_key, item_id))
        .collect();

    let mut records = Vec::with_capacity(task_ids.len());
    for batch in task_ids.chunks(LOOKUP_BATCH_TASKS) {
        records.extend(load_tasks(store, batch).await?);
    }

    // A tracker that has started again from 1 has new work under the ids of tasks that are long gone.
    let is_for = |task: &ImportedTask, item: &Item| !task.is_pruned || !item.is_open() || task.has_title_of(item);
    let mut records = records.into_iter();
    let tasks = items.iter().map(|item| match item.id {
        Some(_) => records.next().flatten().filter(|task| is_for(task, item)),
        None => None,
    });
    Ok(tasks.collect())
}

async fn load_numbered_tasks(store: &Store, plan_key: &str, item_count: usize) -> agentcoord::Result<NumberedTasks> {
    let mut numbered = NumberedTasks::default();

    for first in (0..).step_by(LOOKUP_BATCH_TASKS) {
        let task_ids: Vec<Id> = (first..first + LOOKUP_BATCH_TASKS)
            .map(|number| derive_numbered_task_id(plan_key, number))
            .collect();
        let records = load_tasks(store, &task_ids).await?;

        match records.iter().rposition(Option::is_some) {
            Some(last) => numbered.next_number = first + last + 1,
            // Some tasks leave no trace when they're deleted, so an empty batch within the plan's length may just be a gap.
            None if first < item_count => {}
            None => break,
        }
        numbered.tasks.extend(records.into_iter().flatten());
    }
    Ok(numbered)
}

/// Looks up tasks by their ids, including the completed ones that have been pruned.
async fn load_tasks(store: &Store, ids: &[Id]) -> agentcoord::Result<Vec<Option<ImportedTask>>> {
    let (stored, pruned) = try_join(store.tasks_of(ids), store.pruned_imports(ids)).await?;

    let tasks = stored.into_iter().zip(pruned).map(|(stored, pruned)| {
        let is_pruned = stored.is_none();
        Some(ImportedTask {
            is_pruned,
            ..stored.or(pruned)?.into()
        })
    });
    Ok(tasks.collect())
}

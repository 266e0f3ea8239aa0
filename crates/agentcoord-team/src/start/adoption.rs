//! Takes tasks that are in the queue already into a run, so that it doesn't create them a second time.

use std::collections::HashMap;

use agentcoord::backend::Store;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_plan::{Part, PartKey, PlanFile};

use crate::error::{Result, TeamError};
use crate::marks::Mark;
use crate::record::Entry;
use crate::tasks::list_open_tasks;
use crate::team::{Team, Work};

impl Team {
    /// Looks for a task for each entry that has none in `tasks`, among those that someone has imported or queued
    /// already. If there is one, it's added to `tasks`, and the entry takes over its outcome.
    pub(super) async fn adopt_tasks(
        &self,
        store: &Store,
        entries: &mut [Entry],
        tasks: &mut HashMap<Mark, Task>,
    ) -> Result<()> {
        let mut candidates = match &self.work {
            Work::Tasks(tasks) => tasks.iter().map(|task| (self.derive_key(task), task.clone())).collect(),
            Work::Plan { file, .. } => find_imported_tasks(store, file, tasks).await?,
        };

        for entry in entries {
            let Some(task) = candidates.remove(&entry.part.key) else {
                continue;
            };
            if tasks.contains_key(&entry.mark) {
                continue;
            }

            // A task that an earlier release has worked on is marked with its own ID.
            if !task.facts().is_part_of_run() && self.job_path(&Mark::of_task(&task)).exists() {
                entry.mark = Mark::of_task(&task);
            }
            // A task that was completed before the run counts as earlier work, and can't be done a second time.
            if entry.outcome.is_none() && task.status == TaskStatus::Completed {
                if self.options.starts_over || self.options.repeats_missing {
                    return Err(TeamError::StillCompleted(task.key));
                }
                entry.is_earlier = true;
            }
            entry.copy_outcome(store, &task).await?;

            // From now on, the task goes by its entry's mark rather than by its own.
            tasks.remove(&Mark::of_task(&task));
            tasks.insert(entry.mark.clone(), task);
        }
        Ok(())
    }
}

/// Finds the open tasks that `tasks import` has made from the plan's items.
async fn find_imported_tasks(
    store: &Store,
    file: &PlanFile,
    own: &HashMap<Mark, Task>,
) -> Result<HashMap<PartKey, Task>> {
    let mut by_title: HashMap<&String, Vec<&Part>> = HashMap::new();
    for item in file.items().iter().filter(|item| !item.is_ticked) {
        by_title.entry(&item.title).or_default().push(item);
    }

    let mut imported = HashMap::new();
    for task in list_open_tasks(store).await? {
        let mark = Mark::of_task(&task);
        // A task whose mark isn't its own ID belongs to a run already, as do those in `own`.
        let is_taken = !mark.is_id_of(&task) || own.contains_key(&mark);
        if is_taken {
            continue;
        }
        let Some(items) = by_title.get_mut(&task.title) else {
            continue;
        };

        // The description ends with the plan's path, so an item with the same title in another plan doesn't match.
        let description = store.tasks().show(&IdPrefix::from(&task.id)).await?.description;
        let has_text = |item: &&Part| item.task.as_ref().is_some_and(|own| own.description == description);
        if let Some(position) = items.iter().position(has_text) {
            imported.insert(items.remove(position).key.clone(), task);
        }
    }
    Ok(imported)
}

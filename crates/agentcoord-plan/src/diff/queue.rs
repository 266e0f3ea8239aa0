//! What the queue looks like before an import: which items have tasks, and what those tasks wait for.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{DependencyState, TaskStatus};
use futures_util::future::try_join_all;

use crate::progress::Progress;

/// The number of tasks whose dependencies are read at once.
const CONCURRENT_READS: usize = 64;

/// A task, or the place for one.
#[derive(Clone, Debug, Default)]
pub(super) struct Slot {
    /// This is `None` if there's no task yet.
    pub(super) existing: Option<(Id, Progress)>,
    /// The slots of the uncompleted tasks that it waits for.
    pub(super) waits_for: BTreeSet<usize>,
}

impl Slot {
    pub(super) fn progress(&self) -> Option<Progress> {
        self.existing.as_ref().map(|&(_, progress)| progress)
    }
}

/// Returns a slot for each of `tasks`, followed by one for each other task that they wait for.
#[boxed]
pub(super) async fn load_slots(store: &Store, tasks: &[Option<&Keyed<TaskRecord>>]) -> agentcoord::Result<Vec<Slot>> {
    let mut slots = vec![Slot::default(); tasks.len()];
    let mut slot_by_key = BTreeMap::new();
    let mut unread = Vec::new();

    for (index, task) in tasks.iter().enumerate() {
        let Some(task) = task else { continue };
        slots[index].existing = Some((task.id.clone(), Progress::from_record(task)));
        slot_by_key.insert(task.key.clone(), index);

        if task.waits_for.is_some() && task.status != TaskStatus::Completed {
            unread.push((index, task.key.clone()));
        }
    }

    while !unread.is_empty() {
        let batch = unread.split_off(unread.len().saturating_sub(CONCURRENT_READS));
        let lists = try_join_all(batch.iter().map(|(_, key)| store.dependencies(key))).await?;

        for (&(index, _), dependencies) in batch.iter().zip(lists) {
            for dependency in dependencies
                .into_iter()
                .filter(|other| other.state != DependencyState::Done)
            {
                let slot = *slot_by_key.entry(dependency.key).or_insert_with_key(|key| {
                    unread.push((slots.len(), key.clone()));
                    slots.push(Slot::default());
                    slots.len() - 1
                });
                slots[index].waits_for.insert(slot);
            }
        }
    }
    Ok(slots)
}

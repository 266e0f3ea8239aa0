//! Works out from the tasks of earlier imports how a plan has changed since one of them was completed.

use std::collections::HashSet;

use agentcoord::core::time::WallMs;

use super::imported_task::ImportedTask;
use super::matcher::Matches;
use crate::item::Item;
use crate::turnover::Turnover;

/// Which items a plan has gained and lost over time.
#[derive(Debug)]
pub(crate) struct PlanHistory {
    /// When the tasks that still have an item were created, in ascending order.
    kept: Vec<WallMs>,
    /// The same for the tasks whose items are gone.
    removed: Vec<WallMs>,
    /// How many open items have no task yet.
    not_imported: usize,
}

impl PlanHistory {
    pub(crate) fn new(items: &[Item], matches: &Matches) -> Self {
        // An item that was only moved to another section, such as "Done", is still part of the plan.
        let titles: HashSet<&str> = items.iter().map(|item| item.title.as_str()).collect();
        let (moved, removed): (Vec<_>, Vec<_>) = matches
            .orphans
            .iter()
            .partition(|task| titles.contains(task.record.title.as_str()));

        let pairs = items.iter().zip(&matches.by_item);
        Self {
            kept: list_creation_times(matches.by_item.iter().flatten().chain(moved)),
            removed: list_creation_times(removed),
            not_imported: pairs.filter(|(item, task)| item.is_open() && task.is_none()).count(),
        }
    }

    /// Whether the file has become a [new plan](Turnover::is_new_plan) since this task completed.
    pub(crate) fn is_replaced_since(&self, task: &ImportedTask) -> bool {
        let Some(completed_at) = task.record.completed_at else {
            return false;
        };
        let count_earlier = |times: &[WallMs]| times.partition_point(|&created_at| created_at <= completed_at);

        let kept = count_earlier(&self.kept);
        let removed = count_earlier(&self.removed);
        let added = self.kept.len() - kept + self.not_imported;
        Turnover { kept, removed, added }.is_new_plan()
    }
}

fn list_creation_times<'a>(tasks: impl IntoIterator<Item = &'a ImportedTask>) -> Vec<WallMs> {
    let mut times: Vec<WallMs> = tasks.into_iter().map(|task| task.record.created_at).collect();
    times.sort_unstable();
    times
}

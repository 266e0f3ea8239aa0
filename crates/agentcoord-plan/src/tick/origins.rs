//! Finds the plans that completed tasks were imported from.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::task::TaskStatus;

use crate::origin::list_origins;

/// Where some completed tasks say that they come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanOrigin {
    /// The plan's path, as its import knew it. For a plan from stdin, this is a heading instead.
    pub path: String,
    /// Whether it's a file in this worktree.
    pub is_in_worktree: bool,
    /// The number of completed tasks.
    pub completed: usize,
}

/// Lists the plans that have completed tasks, sorted by path. `root` is the root of the worktree.
pub async fn find_plan_origins(store: &Store, root: &Path) -> Result<Vec<PlanOrigin>> {
    let mut origins = BTreeMap::new();

    for (_, origin) in list_origins(store, vec![TaskStatus::Completed]).await? {
        // The path is followed by `: ` and the item's headings, but it may contain a colon of its own.
        let mut candidates: Vec<&str> = origin.match_indices(": ").map(|(end, _)| &origin[..end]).collect();
        candidates.push(&origin);
        let found = candidates.iter().find(|path| is_file_in(root, path));

        let path = found.unwrap_or(&candidates[0]).to_string();
        let origin = origins.entry(path.clone()).or_insert(PlanOrigin {
            path,
            is_in_worktree: found.is_some(),
            completed: 0,
        });
        origin.completed += 1;
    }
    Ok(origins.into_values().collect())
}

fn is_file_in(root: &Path, path: &str) -> bool {
    let is_below_root = Path::new(path)
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    is_below_root && root.join(path).is_file()
}

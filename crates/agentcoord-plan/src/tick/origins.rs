//! Finds the plans that completed tasks were imported from.
//!
//! A task's ID only holds a hash of its plan's path. But an import ends each description with `From PATH`, which is
//! enough of a lead: ticking then checks the IDs, so a misleading description can't get an item ticked.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::op::Blob;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};

use crate::diff::ORIGIN_PREFIX;

/// How many descriptions are read at once.
const DESCRIPTION_BATCH: usize = 200;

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

    for description in read_imported_descriptions(store).await? {
        let last_line = description.lines().next_back().unwrap_or_default();
        let Some(origin) = last_line.strip_prefix(ORIGIN_PREFIX) else {
            continue;
        };

        // The path is followed by `: ` and the item's headings, but it may contain a colon of its own.
        let mut candidates: Vec<&str> = origin.match_indices(": ").map(|(end, _)| &origin[..end]).collect();
        candidates.push(origin);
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

#[boxed]
async fn read_imported_descriptions(store: &Store) -> Result<Vec<String>> {
    let mut filter = TaskFilter {
        statuses: vec![TaskStatus::Completed],
        ..TaskFilter::default()
    };
    let mut descriptions = Vec::new();

    loop {
        let page = store.tasks().list(&filter).await?;
        let names: Vec<String> = page.items.iter().filter_map(name_imported_description).collect();

        for batch in names.chunks(DESCRIPTION_BATCH) {
            let blobs = store.engine().blobs(batch).await?.into_iter().flatten();
            descriptions.extend(blobs.map(|blob| String::from_utf8_lossy(&blob).into_owned()));
        }

        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return Ok(descriptions);
        }
    }
}

fn name_imported_description(task: &Task) -> Option<String> {
    let field = task.text.as_deref().unwrap_or("description");
    task.facts().is_from_plan().then(|| Blob::name("task", &task.id, field))
}

//! Reads where imported tasks say that they come from.
//!
//! A task's ID only holds a hash of its plan's path. But an import ends each description with `From PATH`, which is
//! enough of a lead. Callers then check the IDs, so a misleading description does no harm.

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::op::Blob;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};

/// Starts the last line of a task's description, which says where its item is.
pub(crate) const ORIGIN_PREFIX: &str = "From ";

/// How many descriptions are read at once.
const DESCRIPTION_BATCH: usize = 200;

/// Lists the imported tasks that have one of these statuses, each with the rest of that line.
#[boxed]
pub(crate) async fn list_origins(store: &Store, statuses: Vec<TaskStatus>) -> Result<Vec<(Task, String)>> {
    let mut filter = TaskFilter {
        statuses,
        ..TaskFilter::default()
    };
    let mut origins = Vec::new();

    loop {
        let mut page = store.tasks().list(&filter).await?;
        page.items.retain(|task| task.facts().is_from_plan());

        for batch in page.items.chunks(DESCRIPTION_BATCH) {
            let names: Vec<String> = batch.iter().map(name_description).collect();
            for (task, blob) in batch.iter().zip(store.engine().blobs(&names).await?) {
                let Some(blob) = blob else { continue };
                let description = String::from_utf8_lossy(&blob);
                let last_line = description.lines().next_back().unwrap_or_default();
                if let Some(origin) = last_line.strip_prefix(ORIGIN_PREFIX) {
                    origins.push((task.clone(), origin.to_owned()));
                }
            }
        }

        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return Ok(origins);
        }
    }
}

fn name_description(task: &Task) -> String {
    Blob::name("task", &task.id, task.text.as_deref().unwrap_or("description"))
}

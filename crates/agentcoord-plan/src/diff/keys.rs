//! Makes sure that the idempotency keys of new tasks don't stand in the way of creating them.
//!
//! A key lets concurrent imports create each task once. But it lasts for a day, even if its task is pruned in the
//! meantime, and the backend would then answer with a task that's gone.

use std::mem;

use agentcoord::backend::Store;
use agentcoord::core::boxed;

use super::changes::{Diff, ExistingTask, PlannedTask};
use crate::generated_key::replacement_key;

const LOOKUP_BATCH_TASKS: usize = 1_000;

/// Gives each new task a free key, and moves those that turn out to exist to the existing tasks.
#[boxed]
pub(super) async fn reconcile_keys(store: &Store, diff: &mut Diff) -> agentcoord::Result<()> {
    let mut planned = mem::take(&mut diff.new);

    // The keys are read first. If another import takes one after that, the backend recognises the repeated request.
    for batch in planned.chunks_mut(LOOKUP_BATCH_TASKS) {
        replace_taken_keys(store, batch).await?;
    }

    let ids: Vec<_> = planned.iter().map(|planned| planned.task.id.clone()).collect();
    let mut records = Vec::with_capacity(ids.len());
    for batch in ids.chunks(LOOKUP_BATCH_TASKS) {
        records.extend(store.tasks_of(batch).await?);
    }

    for (planned, record) in planned.into_iter().zip(records) {
        match record {
            Some(record) => diff.existing.push(ExistingTask {
                seq: record.seq,
                short_id: record.key,
                current_title: record.record.title,
                new_title: planned.task.title,
                edits: Vec::new(),
            }),
            None => diff.new.push(planned),
        }
    }
    Ok(())
}

/// Replacements are numbered, so concurrent imports still agree on them.
async fn replace_taken_keys(store: &Store, tasks: &mut [PlannedTask]) -> agentcoord::Result<()> {
    let keys = tasks.iter_mut().filter_map(|planned| planned.task.key.as_mut());
    let mut unchecked = Vec::from_iter(keys.map(|key| (key.clone(), key)));

    for attempt in 1.. {
        if unchecked.is_empty() {
            break;
        }

        let keys: Vec<_> = unchecked.iter().map(|(_, key)| key.as_str()).collect();
        let mut records = store.held_task_keys(&keys).await?.into_iter();

        unchecked.retain_mut(|(original, key)| {
            let is_taken = records.next().flatten().is_some();
            if is_taken {
                **key = replacement_key(original, attempt);
            }
            is_taken
        });
    }
    Ok(())
}

//! Finds the schedules that keep skipping their runs, because the last one isn't getting anywhere.

use agentcoord_core::agent::{ANY_TAG, LiveWorker};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::schedule::Schedule;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};

use super::tags::{SEVERAL, TagHealth, read_task};
use crate::monitoring::task_state::TaskState;
use crate::workflow::WaitCause;

/// If a schedule has skipped several runs, returns the state of the task that's in the way, and since when that has made
/// no progress. Returns `None` if the task has an excuse.
#[boxed]
pub(super) async fn find_obstacle(
    store: &Store,
    schedule: &Schedule,
    workers: &[LiveWorker],
    tags: &[TagHealth],
    threshold: u64,
) -> Result<Option<(TaskState, WallMs)>> {
    let task = match &schedule.last_task {
        Some(key) if schedule.skipped_runs >= SEVERAL as u64 => read_task(store, key).await?,
        _ => None,
    };
    let Some(task) = task else { return Ok(None) };

    let state = TaskState::of(&task);
    let has_worker = workers.iter().any(|worker| worker.takes_task(&task));
    let since = match (state, task.facts().wait().map(|wait| wait.cause)) {
        (TaskState::Active, _) => store.handler_progress(&task).await?,
        (_, Some(WaitCause::Message)) => store.wait_start(&task).await?,
        // A missing worker is either an incident of its own, or a batch that will be back.
        (TaskState::Ready | TaskState::Scheduled, _) if has_worker => find_standstill(&task, tags, threshold),
        // It has finished, or it's paused, sleeping or waiting for a person or for other tasks.
        _ => None,
    };
    Ok(since.map(|since| (state, since)))
}

/// Between two runs, a task only has the progress of its tag to go by. Returns when that stopped, if its workers have
/// since reported none for `threshold`.
fn find_standstill(task: &TaskRecord, tags: &[TagHealth], threshold: u64) -> Option<WallMs> {
    let all = tags.iter().map(|tag| &tag.recent);
    let own = all.filter(|runs| runs.tag == ANY_TAG || task.tags.contains(&runs.tag));

    let known_until = own.clone().filter_map(|runs| runs.reported_at).min()?;
    let since = own.filter_map(|runs| runs.advanced_at).fold(task.created_at, u64::max);
    (known_until.saturating_sub(since) >= threshold).then_some(since)
}

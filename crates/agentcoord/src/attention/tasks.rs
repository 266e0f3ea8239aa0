//! Finds the tasks that need a person: recent failures, and unfinished tasks that block others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::store::Backend;
use agentcoord_core::task::{DependencyState, Task, TaskFilter, TaskStatus};
use agentcoord_core::{Error, Result, Store};
use futures_util::future::try_join_all;

use super::need::{Need, Reason, UnfinishedTask};
use crate::duration;

/// How many failed tasks to read.
const MAX_FAILED_TASKS: usize = 50;
/// How many blocked tasks to read. If there are more, a task that blocks the rest may be missed.
const MAX_BLOCKED_TASKS: usize = 200;
/// How long a failed task needs attention.
const RECENT_FAILURE_MS: u64 = 24 * 3_600_000;

/// Lists the tasks that failed within the last day, newest first.
pub(super) async fn list_recent_failures(store: &Store) -> Result<Vec<Task>> {
    let mut failed = list_tasks(store, vec![TaskStatus::Failed, TaskStatus::Dead], MAX_FAILED_TASKS).await?;

    let cutoff = duration::now_millis().saturating_sub(RECENT_FAILURE_MS);
    failed.retain(|task| task.completed_at.is_none_or(|failed_at| failed_at > cutoff));
    failed.sort_by_key(|task| Reverse(task.completed_at));
    Ok(failed)
}

/// Lists the blocked tasks that depend on a task that ended without being completed.
pub(super) async fn list_blocked_for_good(store: &Store) -> Result<Vec<Task>> {
    let mut blocked = list_tasks(store, vec![TaskStatus::Blocked], MAX_BLOCKED_TASKS).await?;
    blocked.retain(|task| task.lost.is_some());
    Ok(blocked)
}

/// Reports each failed task, and every other unfinished task that one of the blocked tasks depends on.
pub(super) async fn find_needs(store: &Store, failed: Vec<Task>, blocked: &[Task]) -> Result<Vec<Need>> {
    let mut dependents_by_blocker = group_by_blocker(store, blocked).await?;
    let mut needs = Vec::new();

    for task in failed {
        let dependents = dependents_by_blocker.remove(&task.key).unwrap_or_default();
        needs.push(task_need(task, dependents, Reason::FailedTask));
    }

    // The remaining blockers were cancelled, or aren't among the recent failures.
    for (id, dependents) in dependents_by_blocker {
        match store.tasks().find(&IdPrefix::parse("id", &id)?).await {
            Ok(task) => needs.push(task_need(task, dependents, Reason::BlockingTask)),
            // It was deleted in the meantime.
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(needs)
}

async fn list_tasks(store: &Store, statuses: Vec<TaskStatus>, limit: usize) -> Result<Vec<Task>> {
    let filter = TaskFilter {
        statuses,
        limit,
        ..TaskFilter::default()
    };
    Ok(store.tasks().list(&filter).await?.items)
}

/// Groups the titles of blocked tasks by the id of the unfinished task that blocks them.
async fn group_by_blocker(store: &Store, blocked: &[Task]) -> Result<BTreeMap<String, Vec<String>>> {
    let dependencies = try_join_all(blocked.iter().map(|task| store.dependencies(&task.key))).await?;

    let mut titles: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (task, dependencies) in blocked.iter().zip(dependencies) {
        for dependency in dependencies {
            // A dependency without a status has been deleted, so there's nothing a person could do about it.
            if dependency.state == DependencyState::Lost && dependency.status.is_some() {
                titles.entry(dependency.key).or_default().push(task.title.clone());
            }
        }
    }
    Ok(titles)
}

fn task_need(Task { key, record, .. }: Task, dependents: Vec<String>, reason: fn(UnfinishedTask) -> Reason) -> Need {
    Need {
        id: key,
        agent: record.name,
        since: record.completed_at.unwrap_or(record.created_at),
        reason: reason(UnfinishedTask {
            title: record.title,
            status: record.status,
            error: record.error,
            dependents,
        }),
    }
}

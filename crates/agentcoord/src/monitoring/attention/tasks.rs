//! Finds the tasks that need a person: recent failures, and tasks that can never start.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use agentcoord_core::record::TaskRecord;
use agentcoord_core::table::Keyed;
use agentcoord_core::task::{Blocker, Dependent, TaskStatus};

use super::failures::RecentFailures;
use super::need::{BlockedTask, Need, Reason, UnfinishedTask};

/// The maximum number of failed tasks to list. A task that blocks others is listed regardless.
const MAX_FAILED_TASKS: usize = 50;

/// Lists the tasks that need a person, newest first, and counts the recent failures that are left out.
pub(super) fn find_needs(failures: &RecentFailures, blockers: Vec<Blocker>) -> (Vec<Need>, usize) {
    // A person who has rejected a task has dealt with it, unless others are waiting for it.
    let is_blocker = |key: &str| blockers.iter().any(|blocker| blocker.key == key);
    let mut open = failures
        .tasks
        .iter()
        .filter(|(task, site)| !site.is_rejected || is_blocker(&task.key));
    let failed: Vec<_> = open
        .by_ref()
        .take(MAX_FAILED_TASKS)
        .map(|(task, _)| task.clone())
        .collect();
    let mut omitted = open.count() + failures.unread;

    // A blocker is a task that ended without completing, and that other tasks depend on. It may have been deleted.
    let (deleted, mut blockers): (Vec<_>, Vec<_>) = blockers.into_iter().partition(|blocker| blocker.task.is_none());
    let mut needs = Vec::new();

    // A failure that's also a blocker is only listed once, as a failure.
    for Keyed { key, record } in failed {
        let blocker = take_blocker(&mut blockers, &key);
        let dependents = blocker.as_ref().map(all_dependents).unwrap_or_default();
        needs.push(task_need(key, record, dependents, Reason::FailedTask));
    }

    // The remaining blockers were cancelled, or aren't among the newest failures.
    for blocker in blockers {
        let dependents = all_dependents(&blocker);
        let Some(task) = blocker.task else { continue };

        // If this is a recent failure, it was counted as left out, but it's being listed after all.
        let is_recent = task.completed_at.is_some_and(|at| at > failures.since);
        if is_recent && task.status != TaskStatus::Cancelled {
            omitted = omitted.saturating_sub(1);
        }
        needs.push(task_need(blocker.key, task, dependents, Reason::BlockingTask));
    }

    needs.extend(orphan_needs(&deleted));
    needs.sort_by_cached_key(|need| Reverse(need.since));
    (needs, omitted)
}

/// Removes the blocker with this key from the list, and returns it.
fn take_blocker(blockers: &mut Vec<Blocker>, key: &str) -> Option<Blocker> {
    let index = blockers.iter().position(|blocker| blocker.key == key)?;
    Some(blockers.remove(index))
}

fn all_dependents(blocker: &Blocker) -> Vec<BlockedTask> {
    blocker.stuck_tasks().map(BlockedTask::from).collect()
}

fn task_need(id: String, task: TaskRecord, dependents: Vec<BlockedTask>, reason: fn(UnfinishedTask) -> Reason) -> Need {
    Need {
        id,
        agent: task.name,
        since: task.completed_at.unwrap_or(task.created_at),
        reason: reason(UnfinishedTask {
            title: task.title,
            status: task.status,
            error: task.error,
            dependents,
        }),
    }
}

/// Nothing can be done about a deleted task, so this reports the tasks that depend on it instead, once each.
fn orphan_needs(deleted: &[Blocker]) -> Vec<Need> {
    let mut needs = BTreeMap::new();

    for Dependent { task, behind, .. } in deleted.iter().flat_map(|blocker| &blocker.dependents) {
        needs.entry(&task.key).or_insert_with(|| Need {
            id: task.key.clone(),
            agent: None,
            since: task.created_at,
            reason: Reason::OrphanedTask {
                title: task.title.clone(),
                dependents: behind.iter().map(BlockedTask::from).collect(),
            },
        });
    }
    needs.into_values().collect()
}

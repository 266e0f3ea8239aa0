//! Finds the problems that affect a whole queue or workspace.

use std::time::Duration;

use agentcoord_core::agent::{ANY_TAG, UnservedTasks};
use agentcoord_core::schedule::Schedule;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};
use agentcoord_util::duration;

use super::overdue::{OverdueTasks, find_overdue};
use crate::backend::connection::Connection;

/// A problem that isn't about one approval, task or agent, as a [`Need`](super::Need) is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incident {
    /// The Redis server is out of memory.
    RedisFull,
    /// Tasks are ready, but their last worker has crashed, expired or been evicted.
    NoWorker(UnservedTasks),
    /// Tasks are ready, but no worker is taking them, for any other reason.
    OverdueTasks(OverdueTasks),
    /// A schedule hasn't created the task that's due.
    OverdueSchedule(Schedule),
}

/// Lists the incidents. Tasks and schedules only count once they've been held up for `stuck_after`.
pub async fn list_incidents(connection: &Connection, stuck_after: Duration) -> Result<Vec<Incident>> {
    let store = connection.store().await?;
    let now = duration::now_millis();
    let threshold = duration::millis(stuck_after);

    let (is_full, mut unserved, mut overdue, mut schedules) = tokio::try_join!(
        biased;
        connection.is_held_up_by_full_redis(),
        store.unserved_tasks(),
        list_overdue_tasks(connection, &store, now, threshold),
        store.schedules(),
    )?;

    overdue.retain(|tasks| !unserved.iter().any(|lost| has_lost_worker(tasks, lost)));
    unserved.retain(|tasks| now.saturating_sub(tasks.since) >= threshold);
    // Skipping a run moves the next one too.
    schedules.retain(|schedule| now.saturating_sub(schedule.next_run) >= threshold);

    let mut incidents = Vec::from_iter(is_full.then_some(Incident::RedisFull));
    incidents.extend(unserved.into_iter().map(Incident::NoWorker));
    incidents.extend(overdue.into_iter().map(Incident::OverdueTasks));
    incidents.extend(schedules.into_iter().map(Incident::OverdueSchedule));
    Ok(incidents)
}

#[boxed]
async fn list_overdue_tasks(
    connection: &Connection,
    store: &Store,
    now: WallMs,
    threshold: u64,
) -> Result<Vec<OverdueTasks>> {
    // Until then, nobody expects a task to start by itself.
    let workforce = store.workforce().await?;
    if !workforce.has_had_service {
        return Ok(Vec::new());
    }

    let workers = store.workers().await?;
    // No other process may be left to notice that a sleep or a retry's delay has ended.
    if workers.is_empty()
        && let Err(error) = connection.process_overdue_work().await
    {
        tracing::debug!(%error, "could not wake the tasks that are due");
    }
    find_overdue(store, workforce, &workers, now, threshold).await
}

/// Returns whether a lost worker explains why these tasks are overdue.
fn has_lost_worker(tasks: &OverdueTasks, lost: &UnservedTasks) -> bool {
    let vacancy = &lost.vacancy;
    if tasks.cleanup_of.is_some() {
        return vacancy.tag == tasks.tag;
    }
    let has_tag = vacancy.tag == ANY_TAG || tasks.tags.contains(&vacancy.tag);
    has_tag && tasks.requires.iter().all(|name| vacancy.capabilities.contains(name))
}

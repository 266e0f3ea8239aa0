//! Running figures for the task queue: how tasks have ended, and how long the ready ones have been waiting.
//!
//! They come from events, because finished tasks get pruned, and reading every ready one again would cost too much.

mod load;
mod tally;

use std::collections::HashMap;

use agentcoord::Result;
use agentcoord::core::Store;
use agentcoord::core::record::{Event, FailedAttemptRecord, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{TaskFilter, TaskQueue, TaskScope, TaskStatus};
use agentcoord::core::time::WallMs;

pub use self::load::{Minute, QueueLoad, TagLoad};
pub use self::tally::StateCounts;
use crate::records::{deleted_keys, written_records};

/// How many ready tasks are read at once.
const PAGE_SIZE: usize = 1_000;

/// How often each thing has happened. These numbers never go down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Tasks that completed.
    pub completed: u64,
    /// Tasks that became failed or dead.
    pub failed: u64,
    /// Attempts whose worker reported a failure, whether or not they were retried.
    pub failed_attempts: u64,
    /// Attempts that lost their worker.
    pub lost_attempts: u64,
}

/// What the events so far say about the queue.
#[derive(Debug, Default)]
pub struct QueueStats {
    totals: Totals,
    load: QueueLoad,
    /// When each ready task became ready, by key.
    ready_since: HashMap<String, WallMs>,
    /// The tasks that finished in the latest event's millisecond, and when. Another event may rewrite them within it.
    just_finished: HashMap<String, WallMs>,
}

impl QueueStats {
    /// Returns the totals over all recorded events.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns when the task that has waited longest for a worker became ready.
    #[must_use]
    pub fn oldest_ready_since(&self) -> Option<WallMs> {
        self.ready_since.values().copied().min()
    }

    /// Replaces the ready tasks with the result of [`read_ready_tasks`], at the start or after missing events.
    pub fn replace_ready_tasks(&mut self, mut tasks: HashMap<String, WallMs>) {
        for (key, since) in &mut tasks {
            if let Some(seen) = self.ready_since.get(key) {
                *since = (*since).max(*seen);
            }
        }
        self.ready_since = tasks;
        self.load.open.set_ready_times(&self.ready_since);
    }

    /// Replaces what's known about each tag and minute, at the same times as the ready tasks.
    pub fn replace_load(&mut self, load: QueueLoad) {
        self.load = load;
        self.load.open.set_ready_times(&self.ready_since);
    }

    /// Sums up the open tasks of each tag, busiest first.
    #[must_use]
    pub fn by_tag(&self) -> Vec<TagLoad> {
        self.load.by_tag()
    }

    /// Counts the open tasks in each state, including failed and dead ones.
    #[must_use]
    pub fn by_state(&self) -> StateCounts {
        self.load.open.total()
    }

    /// Counts the open tasks with a tag, or in a group, in each state.
    #[must_use]
    pub fn in_scope(&self, scope: &TaskScope) -> StateCounts {
        self.load.open.in_scope(scope)
    }

    /// Returns whether any group has unfinished tasks.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        self.load.open.has_groups()
    }

    /// Returns the `limit` groups with the most unfinished tasks, and how many groups have any.
    #[must_use]
    pub fn busiest_groups(&self, limit: usize) -> (Vec<(&str, StateCounts)>, usize) {
        self.load.open.busiest_groups(limit)
    }

    /// Counts the tasks that ended in each of the 60 minutes up to `now`, oldest first.
    #[must_use]
    pub fn last_hour(&self, now: WallMs) -> Vec<Minute> {
        self.load.last_hour(now)
    }

    /// Takes the next event into account.
    pub fn record_event(&mut self, event: &Event) {
        self.just_finished.retain(|_, at| *at == event.at);
        for Keyed { key, record } in written_records::<TaskRecord>(event) {
            self.track_readiness(&key, &record, event.at);
            self.load.open.track(&key, &record, self.ready_since.get(&key).copied());
            self.count_ending(key, &record, event);
        }
        for key in deleted_keys::<TaskRecord>(event) {
            self.load.open.forget(key);
        }

        for attempt in written_records::<FailedAttemptRecord>(event) {
            if attempt.crashed == Some(true) {
                self.totals.lost_attempts += 1;
            } else {
                self.totals.failed_attempts += 1;
            }
        }
    }

    fn track_readiness(&mut self, key: &str, task: &TaskRecord, now: WallMs) {
        // An offered task is still waiting, because the worker may never confirm it.
        if task.status == TaskStatus::Pending || task.offer.is_some() {
            self.ready_since.entry(key.to_owned()).or_insert(now);
        } else {
            self.ready_since.remove(key);
        }
    }

    fn count_ending(&mut self, key: String, task: &TaskRecord, event: &Event) {
        let now = event.at;
        // A finished task is written again when it's edited, or as its dependents are updated.
        if task.completed_at != Some(now) {
            self.just_finished.remove(&key);
            return;
        }
        let last_attempt = FailedAttemptRecord::key(&key, task.failed_attempts.unwrap_or_default());
        if self.just_finished.insert(key, now).is_some() {
            return;
        }

        // A task with a queued rerun is cancelled as soon as it fails, but it has still failed.
        let has_just_failed =
            || written_records::<FailedAttemptRecord>(event).any(|attempt| attempt.key == last_attempt);
        let status = match task.status {
            TaskStatus::Cancelled if has_just_failed() => TaskStatus::Failed,
            status => status,
        };

        self.load.count_ending(now, status);
        match status {
            TaskStatus::Completed => self.totals.completed += 1,
            TaskStatus::Failed | TaskStatus::Dead => self.totals.failed += 1,
            _ => {}
        }
    }
}

/// Reads the keys of the ready tasks, each with the time at which it last became ready.
///
/// # Errors
/// `Unavailable` if the backend is unreachable.
pub async fn read_ready_tasks(store: &Store) -> Result<HashMap<String, WallMs>> {
    let mut ready = HashMap::new();
    let mut filter = TaskFilter {
        statuses: vec![TaskStatus::Pending],
        limit: PAGE_SIZE,
        ..TaskFilter::default()
    };

    loop {
        let page = TaskQueue::list(store, &filter).await?;
        ready.extend(page.items.iter().map(|task| (task.key.clone(), task.ready_time())));

        if page.cursor.is_none() {
            return Ok(ready);
        }
        filter.cursor = page.cursor;
    }
}

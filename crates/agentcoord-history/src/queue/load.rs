//! How the open tasks are spread over tags, and how many have ended in each recent minute.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use agentcoord::core::agent::ANY_TAG;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::core::{Result, Store};

const PAGE_SIZE: usize = 1_000;
const MINUTE_MS: u64 = 60_000;
const KEPT_MINUTES: u64 = 60;

/// The open tasks with one tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TagLoad {
    /// The tag, which is empty for tasks that have none.
    pub tag: String,
    /// Tasks that are waiting for a worker.
    pub ready: usize,
    /// Tasks that a worker has claimed.
    pub running: usize,
    /// Tasks that are waiting for anything else: an approval, other tasks, or a time.
    pub waiting: usize,
    /// Failed and dead tasks.
    pub failed: usize,
    /// When the task that has waited longest for a worker became ready.
    pub oldest_ready_since: Option<WallMs>,
}

/// The tasks that ended within one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Minute {
    /// How many completed.
    pub completed: u64,
    /// How many became failed or dead.
    pub failed: u64,
}

/// The part of [`QueueStats`](super::QueueStats) that's read once, and then follows the events.
#[derive(Debug, Default)]
pub struct QueueLoad {
    /// The status and tags of each open task, by key.
    tasks: HashMap<String, (TaskStatus, Vec<String>)>,
    minutes: BTreeMap<u64, Minute>,
    /// Tasks that had ended by this time were counted when this was read.
    read_at: WallMs,
}

impl QueueLoad {
    /// Reads every open task, and when the others ended.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn read(store: &Store) -> Result<Self> {
        let mut load = Self::default();
        let now = store.state().await?.clock.wall;
        let endings = store
            .endings_since(now.saturating_sub(KEPT_MINUTES * MINUTE_MS))
            .await?;
        for (at, status) in endings.into_iter().filter(|(at, _)| *at <= now) {
            load.count_ending(at, status);
        }
        load.read_at = now;

        let mut filter = TaskFilter {
            statuses: TaskStatus::ALL.into_iter().filter(|status| is_open(*status)).collect(),
            limit: PAGE_SIZE,
            ..TaskFilter::default()
        };
        loop {
            let page = store.tasks().list(&filter).await?;
            for task in &page.items {
                load.track(&task.key, task);
            }
            if page.cursor.is_none() {
                return Ok(load);
            }
            filter.cursor = page.cursor;
        }
    }

    pub(super) fn track(&mut self, key: &str, task: &TaskRecord) {
        // A team's tags only link its tasks to their plan.
        if !is_open(task.status) || task.facts().is_part_of_run() {
            return self.forget(key);
        }
        let mut tags = task.facts().own_tags();
        if tags.is_empty() {
            tags.push(ANY_TAG.to_owned());
        }
        self.tasks.insert(key.to_owned(), (task.status, tags));
    }

    pub(super) fn forget(&mut self, key: &str) {
        self.tasks.remove(key);
    }

    pub(super) fn count_ending(&mut self, at: WallMs, status: TaskStatus) {
        if at <= self.read_at {
            return;
        }
        let minute = self.minutes.entry(at / MINUTE_MS).or_default();
        minute.completed += u64::from(status == TaskStatus::Completed);
        minute.failed += u64::from(matches!(status, TaskStatus::Failed | TaskStatus::Dead));
        if self.minutes.len() as u64 > KEPT_MINUTES {
            self.minutes.pop_first();
        }
    }

    pub(super) fn last_hour(&self, now: WallMs) -> Vec<Minute> {
        let minutes = (0..KEPT_MINUTES).rev().map(|age| (now / MINUTE_MS).saturating_sub(age));
        minutes
            .map(|minute| self.minutes.get(&minute).copied().unwrap_or_default())
            .collect()
    }

    pub(super) fn by_tag(&self, ready_since: &HashMap<String, WallMs>) -> Vec<TagLoad> {
        let mut by_tag: BTreeMap<&str, TagLoad> = BTreeMap::new();
        for (key, (status, tags)) in &self.tasks {
            for tag in tags {
                let load = by_tag.entry(tag).or_insert_with(|| TagLoad {
                    tag: tag.clone(),
                    ..TagLoad::default()
                });
                match status {
                    TaskStatus::Pending => load.ready += 1,
                    TaskStatus::Claimed | TaskStatus::InProgress => load.running += 1,
                    TaskStatus::Failed | TaskStatus::Dead => load.failed += 1,
                    _ => load.waiting += 1,
                }
                load.oldest_ready_since = load
                    .oldest_ready_since
                    .iter()
                    .chain(ready_since.get(key))
                    .copied()
                    .min();
            }
        }

        let mut loads: Vec<TagLoad> = by_tag.into_values().collect();
        loads.sort_by_key(|load| Reverse(load.ready + load.running + load.waiting + load.failed));
        loads
    }
}

fn is_open(status: TaskStatus) -> bool {
    !matches!(status, TaskStatus::Completed | TaskStatus::Cancelled)
}

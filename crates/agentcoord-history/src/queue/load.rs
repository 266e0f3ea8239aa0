//! How the open tasks are spread over tags, and how many have ended in each recent minute.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::core::{Result, Store};
use agentcoord::monitoring::task_state::TaskState;

use super::tally::{OpenTasks, StateCounts, TagTally, is_open};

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
    /// The same tasks, by the state that people see.
    pub states: StateCounts,
}

impl TagLoad {
    fn from_tally((tag, tally): (&String, &TagTally)) -> Self {
        use TaskState::{Active, Blocked, Dead, Failed, Landing, Paused, Ready, Scheduled, Waiting};

        let states = tally.states;
        Self {
            tag: tag.clone(),
            ready: states.get(Ready),
            running: states.sum(&[Active, Landing]),
            waiting: states.sum(&[Waiting, Scheduled, Paused, Blocked]),
            failed: states.sum(&[Failed, Dead]),
            oldest_ready_since: tally.oldest_ready_since(),
            states,
        }
    }
}

/// The tasks that ended within one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Minute {
    /// How many completed.
    pub completed: u64,
    /// How many became failed or dead, and haven't been retried or cancelled since.
    pub failed: u64,
}

/// The part of [`QueueStats`](super::QueueStats) that's read once, and then follows the events.
#[derive(Debug, Default)]
pub struct QueueLoad {
    pub(super) open: OpenTasks,
    completed_by_minute: BTreeMap<u64, u64>,
    /// Tasks that had ended by this time were counted when this was read.
    counted_until: WallMs,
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

        // A transaction may have read the clock before `now`, and still be committing. So the events take over from the
        // latest ending that's been stored.
        let mut latest = 0;
        for (at, status) in endings.into_iter().filter(|(at, _)| *at <= now) {
            load.count_ending(at, status);
            latest = latest.max(at);
        }
        load.counted_until = latest;

        let mut filter = TaskFilter {
            statuses: TaskStatus::ALL.into_iter().filter(|status| is_open(*status)).collect(),
            limit: PAGE_SIZE,
            ..TaskFilter::default()
        };
        loop {
            let page = store.tasks().list(&filter).await?;
            for task in &page.items {
                load.open.track(&task.key, task, None);
            }
            if page.cursor.is_none() {
                return Ok(load);
            }
            filter.cursor = page.cursor;
        }
    }

    pub(super) fn count_ending(&mut self, at: WallMs, status: TaskStatus) {
        if at <= self.counted_until || status != TaskStatus::Completed {
            return;
        }
        *self.completed_by_minute.entry(at / MINUTE_MS).or_default() += 1;
        if self.completed_by_minute.len() as u64 > KEPT_MINUTES {
            self.completed_by_minute.pop_first();
        }
    }

    pub(super) fn last_hour(&self, now: WallMs) -> Vec<Minute> {
        let first = (now / MINUTE_MS).saturating_sub(KEPT_MINUTES - 1);
        let mut minutes = Vec::from_iter((first..first + KEPT_MINUTES).map(|minute| Minute {
            completed: self.completed_by_minute.get(&minute).copied().unwrap_or_default(),
            failed: 0,
        }));

        // Failures are counted from the tasks rather than from events, so that they agree with a list of those tasks.
        let since = now.saturating_sub(KEPT_MINUTES * MINUTE_MS);
        for at in self.open.failure_times().filter(|at| *at >= since) {
            let index = (at / MINUTE_MS).saturating_sub(first).min(KEPT_MINUTES - 1);
            minutes[index as usize].failed += 1;
        }
        minutes
    }

    pub(super) fn by_tag(&self) -> Vec<TagLoad> {
        let mut loads: Vec<TagLoad> = self.open.by_tag().map(TagLoad::from_tally).collect();
        loads.sort_by_key(|load| Reverse(load.ready + load.running + load.waiting + load.failed));
        loads
    }
}

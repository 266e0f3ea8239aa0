//! Reads what's holding work up: recent failures, blocked tasks, and deadlines that haven't been processed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use futures_util::future::try_join;

use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::boxed;
use crate::error::Result;
use crate::record::TaskRecord;
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::{Blocker, DependencyState, Dependent, TaskStatus};
use crate::time::WallMs;

const MAX_REPEATED_TASKS: usize = 20_000;

impl Store {
    /// Reads the newest `limit` tasks that failed or died after `since`, newest first, and counts the ones left out.
    #[boxed]
    pub async fn failures_since(&self, since: WallMs, limit: usize) -> Result<(Vec<Keyed<TaskRecord>>, usize)> {
        let (failed, dead) = try_join(
            self.task_keys_with_status(TaskStatus::Failed),
            self.task_keys_with_status(TaskStatus::Dead),
        )
        .await?;
        let mut keys = [failed, dead].concat();

        // These are in queue order. If there are too many to read, get the newest from the index of finished tasks.
        let mut unread = 0;
        if keys.len() > FETCH_PAGE_SIZE {
            let failures: HashSet<String> = keys.into_iter().collect();
            let recent = Range {
                from: index::finished(Table::Task, since + 1, "").0,
                ..index::finals(Table::Task)
            };

            keys = record_keys(self.scan_all(recent).await?.iter().rev());
            keys.retain(|key| failures.contains(key));
            unread = keys.len().saturating_sub(limit);
            keys.truncate(limit);
        }

        let mut tasks = self.get_keyed::<TaskRecord>(keys).await?;
        tasks.retain(|task| task.completed_at.is_some_and(|at| at > since));
        tasks.sort_by_key(|task| Reverse((task.completed_at, task.seq)));

        let omitted = unread + tasks.len().saturating_sub(limit);
        tasks.truncate(limit);
        Ok((tasks, omitted))
    }

    /// Finds every task that can never start as things stand, grouped by the lost dependency that's to blame.
    #[boxed]
    pub async fn blockers(&self) -> Result<Vec<Blocker>> {
        let blocked = self
            .get_keyed::<TaskRecord>(self.task_keys_with_status(TaskStatus::Blocked).await?)
            .await?;
        if blocked.iter().all(|task| task.lost.is_none()) {
            return Ok(Vec::new());
        }

        // One scan gives the whole graph. Following the dependencies would take a round trip for each level.
        let entries = self.scan_all(Range::under(&["dep"])).await?;
        let graph = WaitGraph::new(&blocked, &entries);

        let keys: Vec<String> = graph.lost.iter().map(|&key| key.to_owned()).collect();
        let records = self.get_all::<TaskRecord>(&keys).await?;

        let mut listed = HashSet::new();
        let mut listed_before = 0;
        let mut blockers = Vec::new();
        for (key, task) in keys.into_iter().zip(records) {
            // It was retried a moment ago, and its dependents don't know yet.
            if task.as_ref().is_some_and(|task| !task.status.is_final()) {
                continue;
            }

            // Each blocker gets all the tasks behind it, unless repeating them would take too much memory.
            if listed_before < MAX_REPEATED_TASKS {
                listed_before += std::mem::take(&mut listed).len();
            }

            let dependent = |task: &BlockedTask| Dependent {
                task: task.clone(),
                behind: graph.tasks_behind(&task.key, &mut listed),
            };
            let dependents = graph.waiting_for(&key).map(dependent).collect();
            blockers.push(Blocker { key, task, dependents });
        }
        Ok(blockers)
    }

    /// Reads the blocked tasks whose dependencies can all still complete.
    #[doc(hidden)]
    #[boxed]
    pub async fn viable_blocked_tasks(&self) -> Result<Vec<Keyed<TaskRecord>>> {
        let keys = self.task_keys_with_status(TaskStatus::Blocked).await?;
        let mut blocked = self.get_keyed::<TaskRecord>(keys).await?;
        if blocked.iter().all(|task| task.lost.is_none()) {
            return Ok(blocked);
        }

        let blockers = self.blockers().await?;
        let stuck: HashSet<&str> = blockers
            .iter()
            .flat_map(Blocker::stuck_tasks)
            .map(|task| task.key.as_str())
            .collect();
        blocked.retain(|task| !stuck.contains(task.key.as_str()));
        Ok(blocked)
    }

    /// Returns whether a deadline has passed that no step has processed yet. Records that may be deleted don't count.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_overdue_work(&self) -> Result<bool> {
        let state = self.state().await?;
        let clocks = [
            ("due", state.next_due, state.clock.now),
            ("cal", state.next_calendar, state.clock.wall),
        ];

        for (name, hint, now) in clocks {
            if hint <= now && !self.engine.scan(&index::until(name, now), 1).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn task_keys_with_status(&self, status: TaskStatus) -> Result<Vec<String>> {
        Ok(record_keys(
            &self.scan_all(Range::under(&["status", status.word()])).await?,
        ))
    }
}

type BlockedTask = Keyed<TaskRecord>;

/// Which blocked tasks wait for which other tasks.
struct WaitGraph<'a> {
    /// The blocked dependents of each task that isn't completed, oldest first.
    dependents: HashMap<&'a str, BTreeMap<u64, &'a BlockedTask>>,
    /// The dependencies that finished without completing.
    lost: BTreeSet<&'a str>,
}

impl<'a> WaitGraph<'a> {
    fn new(blocked: &'a [BlockedTask], entries: &'a [Entry]) -> Self {
        let blocked: HashMap<&str, &BlockedTask> = blocked.iter().map(|task| (task.key.as_str(), task)).collect();
        let mut dependents: HashMap<_, BTreeMap<_, _>> = HashMap::new();
        let mut lost = BTreeSet::new();

        for entry in entries {
            if let [_, dependency, state, edge] = entry.parts()[..]
                && state != DependencyState::Done.word()
                && let Some(&task) = edge.split_once('/').and_then(|(_, key)| blocked.get(key))
            {
                dependents.entry(dependency).or_default().insert(task.seq, task);
                if state == DependencyState::Lost.word() {
                    lost.insert(dependency);
                }
            }
        }
        Self { dependents, lost }
    }

    fn waiting_for(&self, key: &str) -> impl Iterator<Item = &'a BlockedTask> {
        self.dependents.get(key).into_iter().flat_map(BTreeMap::values).copied()
    }

    /// Collects the tasks that wait for `key` at any depth, unless they're already `listed`.
    fn tasks_behind(&self, key: &str, listed: &mut HashSet<&'a str>) -> Vec<BlockedTask> {
        let mut found = Vec::new();
        let mut stack: Vec<_> = self.waiting_for(key).collect();

        while let Some(task) = stack.pop() {
            // A task with a lost dependency of its own is listed under that one.
            if task.lost.is_none() && listed.insert(&task.key) {
                found.push(task.clone());
                stack.extend(self.waiting_for(&task.key));
            }
        }

        found.sort_by_key(|task| task.seq);
        found
    }
}

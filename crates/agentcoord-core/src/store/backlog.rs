//! Reads what's holding work up: recent failures, blocked tasks, and deadlines that haven't been processed.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::{Store, record_keys};
use crate::boxed;
use crate::error::Result;
use crate::record::TaskRecord;
use crate::table::{Entry, Keyed, Range, index};
use crate::task::{Blocker, DependencyState, Dependent, TaskStatus};

/// Once this many tasks have been listed behind blockers, a task is no longer repeated for each of its blockers.
const MAX_REPEATED_TASKS: usize = 20_000;

#[doc(hidden)]
impl Store {
    /// Finds every task that can never start as things stand, grouped by the lost dependency that's to blame. A
    /// dependency is lost if it finished without completing, such as by failing or being cancelled.
    #[boxed]
    pub async fn blockers(&self) -> Result<Vec<Blocker>> {
        // Groups and pauses can block any number of tasks, which aren't worth reading if nothing has dependencies.
        if self.state().await?.counts.dependencies == 0 {
            return Ok(Vec::new());
        }

        let blocked = self.read_blocked_tasks().await?;
        if !has_lost_dependencies(&blocked) {
            return Ok(Vec::new());
        }

        // One scan gives the whole graph. Following the dependencies would take a round trip for each level.
        let entries = self.scan_all(Range::under(&["dep"])).await?;
        let graph = WaitGraph::new(&blocked, &entries);

        let lost_keys: Vec<String> = graph.lost.iter().map(|&key| key.to_owned()).collect();
        let lost_tasks = self.get_all::<TaskRecord>(&lost_keys).await?;

        let mut listed = ListedTasks::default();
        let mut blockers = Vec::new();
        for (key, task) in lost_keys.into_iter().zip(lost_tasks) {
            // It was retried a moment ago, and its dependents haven't been updated yet.
            if task.as_ref().is_some_and(|task| !task.status.is_final()) {
                continue;
            }

            listed.start_next_blocker();
            let dependents = graph.list_dependents(&key, &mut listed);
            blockers.push(Blocker { key, task, dependents });
        }
        Ok(blockers)
    }

    /// Reads the blocked tasks that can still run without being retried, and without any dependency being retried.
    #[boxed]
    pub async fn viable_blocked_tasks(&self) -> Result<Vec<Keyed<TaskRecord>>> {
        let mut blocked = self.read_blocked_tasks().await?;
        if blocked.iter().any(|task| task.facts().is_parked()) {
            let entries = self.scan_all(Range::under(&["dep"])).await?;
            let graph = WaitGraph::new(&blocked, &entries);
            let mut behind = ListedTasks::default();
            for parked in blocked.iter().filter(|task| task.facts().is_parked()) {
                graph.collect_tasks_behind(&parked.key, &mut behind);
            }
            let behind: HashSet<String> = behind.keys.into_iter().map(str::to_owned).collect();
            blocked.retain(|task| !task.facts().is_parked() && !behind.contains(&task.key));
        }
        if !has_lost_dependencies(&blocked) {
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

    /// Returns whether a deadline has passed that no transaction has processed yet. Records that may be deleted don't
    /// count.
    #[boxed]
    pub async fn has_overdue_work(&self) -> Result<bool> {
        let state = self.state().await?;
        let clock = &state.clock;

        // Deadlines in lease time and in wall-clock time have separate indexes. The subtasks that are still to be
        // cancelled are at the very start of a third.
        Ok((state.next_due <= clock.now && self.is_first_deadline_due().await?)
            || self.has_passed_deadline("cal", state.next_calendar, clock.wall).await?
            || self.has_passed_deadline("idle", state.next_due, 0).await?)
    }

    /// Reads the clock last, because a transaction that leaves some work undone moves its deadline to its own time.
    async fn is_first_deadline_due(&self) -> Result<bool> {
        let Some(first) = self.engine.scan(&Range::under(&["due"]), 1).await?.pop() else {
            return Ok(false);
        };
        Ok(index::until("due", self.state().await?.clock.now).contains(&first))
    }

    /// Returns whether an index has a deadline at or before `now`. None of its deadlines is before `earliest`, which
    /// usually makes the scan unnecessary.
    async fn has_passed_deadline(&self, index_name: &str, earliest: u64, now: u64) -> Result<bool> {
        if earliest > now {
            return Ok(false);
        }

        let passed = self.engine.scan(&index::until(index_name, now), 1).await?;
        Ok(!passed.is_empty())
    }

    async fn read_blocked_tasks(&self) -> Result<Vec<BlockedTask>> {
        let keys = self.task_keys_with_status(TaskStatus::Blocked).await?;
        self.get_keyed::<TaskRecord>(keys).await
    }

    pub(super) async fn task_keys_with_status(&self, status: TaskStatus) -> Result<Vec<String>> {
        let entries = self.scan_all(Range::under(&["status", status.word()])).await?;
        Ok(record_keys(&entries))
    }
}

type BlockedTask = Keyed<TaskRecord>;

fn has_lost_dependencies(blocked: &[BlockedTask]) -> bool {
    blocked.iter().any(|task| task.lost.is_some())
}

/// Tracks which tasks have been listed behind blockers.
///
/// Each blocker normally lists all the tasks behind it, so a task that's behind two blockers appears under both. In a
/// large graph that would take too much memory, so the repetition stops after [`MAX_REPEATED_TASKS`].
#[derive(Default)]
struct ListedTasks<'a> {
    /// The tasks that must not be listed again.
    keys: HashSet<&'a str>,
    /// How many keys have been cleared so that their tasks could be repeated.
    cleared: usize,
}

impl ListedTasks<'_> {
    fn start_next_blocker(&mut self) {
        if self.cleared < MAX_REPEATED_TASKS {
            self.cleared += self.keys.len();
            self.keys = HashSet::new();
        }
    }
}

/// One task's dependency on another, as the index describes it.
struct Edge<'a> {
    dependency: &'a str,
    dependent: &'a str,
    /// The name of a [`DependencyState`].
    state: &'a str,
}

impl<'a> Edge<'a> {
    /// Parses an [`index::dependent`] entry, whose last part is `DEPENDENCY/DEPENDENT`.
    fn parse(entry: &'a Entry) -> Option<Self> {
        let [_, dependency, state, key] = entry.parts()[..] else {
            return None;
        };
        let (_, dependent) = key.split_once('/')?;
        Some(Self {
            dependency,
            dependent,
            state,
        })
    }
}

/// Which blocked tasks wait for which other tasks.
struct WaitGraph<'a> {
    /// The blocked dependents of each task that isn't completed, by sequence number, and so oldest first.
    dependents: HashMap<&'a str, BTreeMap<u64, &'a BlockedTask>>,
    /// The dependencies that finished without completing.
    lost: BTreeSet<&'a str>,
}

impl<'a> WaitGraph<'a> {
    fn new(blocked: &'a [BlockedTask], entries: &'a [Entry]) -> Self {
        let blocked: HashMap<&str, &BlockedTask> = blocked.iter().map(|task| (task.key.as_str(), task)).collect();
        let mut dependents: HashMap<_, BTreeMap<_, _>> = HashMap::new();
        let mut lost = BTreeSet::new();

        for edge in entries.iter().filter_map(Edge::parse) {
            if edge.state == DependencyState::Done.word() {
                continue;
            }
            // A dependent that's no longer blocked, such as a cancelled one, isn't waiting for anything.
            let Some(&task) = blocked.get(edge.dependent) else {
                continue;
            };

            dependents.entry(edge.dependency).or_default().insert(task.seq, task);
            if edge.state == DependencyState::Lost.word() {
                lost.insert(edge.dependency);
            }
        }
        Self { dependents, lost }
    }

    /// Lists the tasks that wait directly for `key`, each with the tasks that wait for it in turn.
    fn list_dependents(&self, key: &str, listed: &mut ListedTasks<'a>) -> Vec<Dependent> {
        let mut dependents = Vec::new();
        for task in self.waiting_for(key) {
            dependents.push(Dependent {
                task: task.clone(),
                behind: self.collect_tasks_behind(&task.key, listed),
            });
        }
        dependents
    }

    fn waiting_for(&self, key: &str) -> impl Iterator<Item = &'a BlockedTask> {
        self.dependents.get(key).into_iter().flat_map(BTreeMap::values).copied()
    }

    /// Collects the tasks that wait for `key` at any depth, skipping those in `listed` and adding the others to it.
    fn collect_tasks_behind(&self, key: &str, listed: &mut ListedTasks<'a>) -> Vec<BlockedTask> {
        let mut found = Vec::new();
        let mut stack: Vec<_> = self.waiting_for(key).collect();

        while let Some(task) = stack.pop() {
            // A task with a lost dependency of its own is listed under that one.
            if task.lost.is_some() {
                continue;
            }

            let is_new = listed.keys.insert(&task.key);
            if is_new {
                found.push(task.clone());
                stack.extend(self.waiting_for(&task.key));
            }
        }

        found.sort_by_cached_key(|task| task.seq);
        found
    }
}

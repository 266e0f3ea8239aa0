//! Counts the open tasks by state, tag and group as they change, so that reading the counts needn't visit every task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use agentcoord::core::agent::ANY_TAG;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::{TaskScope, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::task_state::TaskState;

/// A number of tasks for each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateCounts([usize; TaskState::ALL.len()]);

impl StateCounts {
    /// Returns the number of tasks in a state.
    #[must_use]
    pub fn get(&self, state: TaskState) -> usize {
        self.0[state as usize]
    }

    /// Returns the number of tasks in any of these states.
    #[must_use]
    pub fn sum(&self, states: &[TaskState]) -> usize {
        states.iter().map(|state| self.get(*state)).sum()
    }

    /// Replaces the number of tasks in a state.
    pub fn set(&mut self, state: TaskState, number: usize) {
        self.0[state as usize] = number;
    }

    fn add(&mut self, state: TaskState, change: isize) {
        self.set(state, self.get(state).saturating_add_signed(change));
    }

    fn total(&self) -> usize {
        self.0.iter().sum()
    }
}

#[derive(Debug, Default)]
pub(super) struct TagTally {
    pub(super) states: StateCounts,
    /// How many of the ready tasks became ready at each time.
    ready_times: BTreeMap<WallMs, usize>,
}

impl TagTally {
    pub(super) fn oldest_ready_since(&self) -> Option<WallMs> {
        self.ready_times.keys().next().copied()
    }
}

#[derive(Debug)]
struct OpenTask {
    state: TaskState,
    tags: Vec<String>,
    /// Only set until the task has finished.
    group: Option<String>,
    ready_since: Option<WallMs>,
    failed_at: Option<WallMs>,
}

/// The tasks that are neither completed nor cancelled.
#[derive(Debug, Default)]
pub(super) struct OpenTasks {
    tasks: HashMap<String, OpenTask>,
    tallies: Tallies,
}

#[derive(Debug, Default)]
struct Tallies {
    total: StateCounts,
    tags: BTreeMap<String, TagTally>,
    groups: HashMap<String, StateCounts>,
}

impl Tallies {
    fn count(&mut self, task: &OpenTask, change: isize) {
        self.total.add(task.state, change);

        for tag in &task.tags {
            let tally = self.tags.entry(tag.clone()).or_default();
            tally.states.add(task.state, change);
            if let Some(since) = task.ready_since {
                let number = tally.ready_times.entry(since).or_default();
                *number = number.saturating_add_signed(change);
                if *number == 0 {
                    tally.ready_times.remove(&since);
                }
            }
            if tally.states.total() == 0 {
                self.tags.remove(tag);
            }
        }

        if let Some(group) = &task.group {
            let states = self.groups.entry(group.clone()).or_default();
            states.add(task.state, change);
            if states.total() == 0 {
                self.groups.remove(group);
            }
        }
    }
}

impl OpenTasks {
    pub(super) fn track(&mut self, key: &str, task: &TaskRecord, ready_since: Option<WallMs>) {
        self.forget(key);
        if !is_open(task.status) {
            return;
        }

        let facts = task.facts();
        let mut tags = task.tags.clone();
        if facts.is_part_of_run() {
            // A team's tags only link its tasks to their plan.
            tags.clear();
        } else if tags.is_empty() {
            tags.push(ANY_TAG.to_owned());
        }
        let group = if task.status.is_final() { None } else { facts.group() };

        let task = OpenTask {
            state: TaskState::of(task),
            tags,
            group: group.map(str::to_owned),
            ready_since,
            failed_at: task.completed_at.filter(|_| task.status.is_final()),
        };
        self.tallies.count(&task, 1);
        self.tasks.insert(key.to_owned(), task);
    }

    pub(super) fn forget(&mut self, key: &str) {
        if let Some(task) = self.tasks.remove(key) {
            self.tallies.count(&task, -1);
        }
    }

    /// Lists when each failed or dead task ended.
    pub(super) fn failure_times(&self) -> impl Iterator<Item = WallMs> {
        self.tasks.values().filter_map(|task| task.failed_at)
    }

    pub(super) fn set_ready_times(&mut self, times: &HashMap<String, WallMs>) {
        for (key, task) in &mut self.tasks {
            let since = times.get(key).copied();
            if task.ready_since != since {
                self.tallies.count(task, -1);
                task.ready_since = since;
                self.tallies.count(task, 1);
            }
        }
    }

    pub(super) fn total(&self) -> StateCounts {
        self.tallies.total
    }

    pub(super) fn in_scope(&self, scope: &TaskScope) -> StateCounts {
        match scope {
            TaskScope::Tag(tag) => self.tallies.tags.get(tag).map(|tally| tally.states).unwrap_or_default(),
            TaskScope::Group(name) => self.tallies.groups.get(name).copied().unwrap_or_default(),
            _ => self.total(),
        }
    }

    pub(super) fn by_tag(&self) -> impl Iterator<Item = (&String, &TagTally)> {
        self.tallies.tags.iter()
    }

    pub(super) fn has_groups(&self) -> bool {
        !self.tallies.groups.is_empty()
    }

    pub(super) fn busiest_groups(&self, limit: usize) -> (Vec<(&str, StateCounts)>, usize) {
        let groups = &self.tallies.groups;
        let mut ranks = Vec::from_iter(groups.iter().map(|(name, states)| (Reverse(states.total()), name)));
        if ranks.len() > limit {
            ranks.select_nth_unstable(limit);
            ranks.truncate(limit);
        }
        ranks.sort_unstable();

        let busiest = ranks.into_iter().map(|(_, name)| (name.as_str(), groups[name]));
        (busiest.collect(), groups.len())
    }
}

pub(super) fn is_open(status: TaskStatus) -> bool {
    !matches!(status, TaskStatus::Completed | TaskStatus::Cancelled)
}

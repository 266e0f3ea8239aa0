//! The unfinished tasks that someone is waiting for, and the unfinished tasks that those depend on.
//!
//! A task's record only counts its own lost dependencies. In A → B → C, cancelling A changes nothing in C, although C
//! can never run. So the graph includes every unfinished ancestor, once, however many waits lead to it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{Dependency, DependencyState, TaskStatus};
use agentcoord_core::{Result, Store, boxed};
use futures_util::future::try_join_all;
use tokio::sync::mpsc::UnboundedSender;

/// How many tasks have their dependencies read at the same time.
const CONCURRENT_READS: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct WatchId(pub(super) u64);

/// What was found out about a task.
#[derive(Clone, Debug)]
pub(crate) enum TaskState {
    Stored(Arc<TaskRecord>),
    Pruned,
    /// It's blocked by this direct or indirect dependency, which finished without completing.
    Unreachable(String),
}

impl From<Option<Arc<TaskRecord>>> for TaskState {
    fn from(record: Option<Arc<TaskRecord>>) -> Self {
        record.map_or(Self::Pruned, Self::Stored)
    }
}

/// A task's key and its state.
pub(crate) type Report = (String, TaskState);

#[derive(Debug, Default)]
pub(super) struct Graph {
    nodes: HashMap<String, Node>,
    /// The tasks that the next refresh has to read.
    stale: HashSet<String>,
}

/// A task stays in the graph for as long as it has watches or dependents.
#[derive(Debug, Default)]
struct Node {
    watches: HashMap<WatchId, UnboundedSender<Report>>,
    dependencies: HashSet<String>,
    dependents: HashSet<String>,
}

impl Graph {
    pub(super) fn watch(&mut self, watch: WatchId, keys: Vec<String>, reports: &UnboundedSender<Report>) {
        for key in keys {
            if !self.nodes.contains_key(&key) {
                self.stale.insert(key.clone());
            }
            let node = self.nodes.entry(key).or_default();
            node.watches.insert(watch, reports.clone());
        }
    }

    pub(super) fn unwatch(&mut self, watch: WatchId, keys: Vec<String>) {
        for key in &keys {
            if let Some(node) = self.nodes.get_mut(key) {
                node.watches.remove(&watch);
            }
        }
        self.remove_unused(keys);
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        self.nodes.contains_key(key)
    }

    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &String> {
        self.nodes.keys()
    }

    pub(super) fn mark_stale(&mut self, key: String) {
        if self.nodes.contains_key(&key) {
            self.stale.insert(key);
        }
    }

    pub(super) fn mark_all_stale(&mut self) {
        self.stale.extend(self.nodes.keys().cloned());
    }

    /// Reports that a task has finished, or has been pruned if there's no record.
    pub(super) fn end(&mut self, key: &str, record: Option<Arc<TaskRecord>>) {
        let is_completed = record
            .as_ref()
            .is_some_and(|record| record.status == TaskStatus::Completed);
        let dependents = self.report(key, &record.into());

        // Only the dependents still know how a pruned task ended.
        if !is_completed {
            self.stale.extend(dependents);
        }
    }

    /// Reads the stale tasks, one generation of ancestors at a time, and reports the ones that have finished.
    #[boxed]
    pub(super) async fn refresh(&mut self, store: &Store) -> Result<()> {
        while !self.stale.is_empty() {
            let keys = Vec::from_iter(std::mem::take(&mut self.stale));
            let records = store.task_records(&keys).await?;

            // Report finished tasks first: one that was cancelled along with its dependency is cancelled, not
            // unreachable.
            let mut blocked = Vec::new();
            for (key, record) in keys.into_iter().zip(records) {
                match record {
                    Some(record) if record.status == TaskStatus::Blocked && record.facts().hold().is_none() => {
                        blocked.push(key);
                    }
                    Some(record) if !record.status.is_final() => {}
                    record => self.end(&key, record.map(Arc::new)),
                }
            }

            for keys in blocked.chunks(CONCURRENT_READS) {
                let dependencies = try_join_all(keys.iter().map(|key| read_dependencies(store, key))).await?;
                let mut doomed = Vec::new();
                for (key, dependencies) in keys.iter().zip(&dependencies) {
                    if find_lost(dependencies).is_some() {
                        doomed.push(key.clone());
                    }
                }
                self.end_settled(store, doomed).await?;

                for (key, dependencies) in keys.iter().zip(dependencies) {
                    self.link(key, dependencies);
                }
            }
        }
        Ok(())
    }

    /// Ends any of these tasks, or of those downstream, that has been settled since it was read as blocked. It shields
    /// its dependents from an ancestor that was lost afterwards.
    async fn end_settled(&mut self, store: &Store, mut pending: Vec<String>) -> Result<()> {
        let mut downstream = HashSet::new();
        while let Some(key) = pending.pop() {
            if let Some(node) = self.nodes.get(&key)
                && downstream.insert(key)
            {
                pending.extend(node.dependents.iter().cloned());
            }
        }
        if downstream.is_empty() {
            return Ok(());
        }

        let keys = Vec::from_iter(downstream);
        let records = store.task_records(&keys).await?;
        for (key, record) in keys.iter().zip(records) {
            if let Some(record) = record.filter(|record| record.status == TaskStatus::Completed) {
                self.end(key, Some(Arc::new(record)));
            }
        }
        Ok(())
    }

    /// Adds the unfinished dependencies of a blocked task, or reports it as unreachable.
    fn link(&mut self, key: &str, mut dependencies: Vec<Dependency>) {
        if let Some(lost) = find_lost(&dependencies) {
            return self.report_unreachable(key, &lost.key);
        }
        let Some(node) = self.nodes.get_mut(key) else {
            return;
        };

        dependencies.retain(|dependency| dependency_state(dependency) == DependencyState::Open);
        let keys = dependencies.iter().map(|dependency| dependency.key.clone());
        node.dependencies.extend(keys);

        for dependency in dependencies {
            let may_have_ancestors = dependency.status.is_none_or(|status| status == TaskStatus::Blocked);
            if may_have_ancestors && !self.nodes.contains_key(&dependency.key) {
                self.stale.insert(dependency.key.clone());
            }
            let node = self.nodes.entry(dependency.key).or_default();
            node.dependents.insert(key.to_owned());
        }
    }

    /// Reports a task and everything downstream of it as unreachable.
    fn report_unreachable(&mut self, key: &str, lost: &str) {
        let state = TaskState::Unreachable(lost.to_owned());
        let mut downstream = vec![key.to_owned()];
        while let Some(key) = downstream.pop() {
            downstream.extend(self.report(&key, &state));
        }
    }

    /// Sends a task's state to its watches and removes it from the graph. Returns its dependents.
    fn report(&mut self, key: &str, state: &TaskState) -> HashSet<String> {
        let Some(node) = self.remove(key) else {
            return HashSet::new();
        };

        for reports in node.watches.values() {
            // A wait that has just been dropped doesn't need the report.
            drop(reports.send((key.to_owned(), state.clone())));
        }
        self.remove_unused(node.dependencies.into_iter().collect());
        node.dependents
    }

    /// Removes each of these tasks if nothing needs it any more, and then does the same for its ancestors.
    fn remove_unused(&mut self, mut keys: Vec<String>) {
        let is_unused = |node: &Node| node.watches.is_empty() && node.dependents.is_empty();
        while let Some(key) = keys.pop() {
            if self.nodes.get(&key).is_some_and(is_unused)
                && let Some(node) = self.remove(&key)
            {
                keys.extend(node.dependencies);
            }
        }
    }

    fn remove(&mut self, key: &str) -> Option<Node> {
        let node = self.nodes.remove(key)?;
        self.stale.remove(key);

        for dependency in &node.dependencies {
            if let Some(dependency) = self.nodes.get_mut(dependency) {
                dependency.dependents.remove(key);
            }
        }
        for dependent in &node.dependents {
            if let Some(dependent) = self.nodes.get_mut(dependent) {
                dependent.dependencies.remove(key);
            }
        }
        Some(node)
    }
}

/// Reads a task's dependencies, and confirms any that seems lost.
///
/// Their statuses are read after the list. A rerun's predecessor leaves that list when it fails, so in between it would
/// look like a lost dependency.
async fn read_dependencies(store: &Store, key: &str) -> Result<Vec<Dependency>> {
    let mut suspect = None;
    loop {
        let dependencies = store.dependencies(key).await?;
        match find_lost(&dependencies) {
            Some(lost) if suspect.as_ref() != Some(&lost.key) => suspect = Some(lost.key.clone()),
            _ => return Ok(dependencies),
        }
    }
}

fn find_lost(dependencies: &[Dependency]) -> Option<&Dependency> {
    let is_lost = |dependency: &&Dependency| dependency_state(dependency) == DependencyState::Lost;
    dependencies.iter().find(is_lost)
}

/// Goes by the task itself while it exists, since updating many dependents can take several transactions.
fn dependency_state(dependency: &Dependency) -> DependencyState {
    dependency.status.map_or(dependency.state, DependencyState::of)
}

#[cfg(test)]
mod tests {
    use agentcoord_core::task::{NewTask, SettleTask};
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[tokio::test]
    async fn task_that_was_settled_after_it_was_read_still_shields_its_dependents() -> Result<()> {
        let workspace = crate::testing::TempWorkspace::new()?;
        let coord = workspace.session("planner").await?;
        let mut chain = vec![coord.create_task("first").await?.key];
        for previous in 0..3 {
            let task = NewTask::titled("next").depends_on(&chain[previous]);
            chain.push(coord.create_task(task).await?.key);
        }

        let store = coord.store().await?;
        let (sender, mut reports) = unbounded_channel();
        let mut graph = Graph::default();
        graph.watch(WatchId(0), vec![chain[3].clone()], &sender);
        graph.refresh(&store).await?;

        // A read can see the cancellation before either event arrives.
        coord
            .run(SettleTask {
                key: chain[2].clone(),
                note: None,
            })
            .await?;
        coord.cancel_task(&chain[0], None).await?;
        graph.mark_stale(chain[1].clone());
        graph.refresh(&store).await?;

        assert!(reports.try_recv().is_err());
        coord.close().await
    }

    #[test]
    fn waits_share_their_ancestors_and_leave_nothing_behind() {
        let (sender, _reports) = unbounded_channel();
        let mut graph = Graph::default();

        // A chain with a wait on every task.
        for n in 1..=100 {
            let previous = Dependency {
                key: (n - 1).to_string(),
                status: Some(TaskStatus::Blocked),
                state: DependencyState::Open,
            };
            graph.watch(WatchId(n), vec![n.to_string()], &sender);
            graph.link(&n.to_string(), vec![previous]);
        }
        for n in 1..100 {
            graph.unwatch(WatchId(n), vec![n.to_string()]);
        }
        assert_eq!(graph.nodes.len(), 101);

        graph.unwatch(WatchId(100), vec![100.to_string()]);
        assert!(graph.nodes.is_empty() && graph.stale.is_empty());
    }
}

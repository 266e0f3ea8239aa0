//! Finds the ready tasks that no live worker takes, however briefly they've waited.
//!
//! That's no incident yet, since a deploy may be under way. But it's the first thing to know about a task that hasn't
//! started.

use std::collections::BTreeSet;

use agentcoord_core::agent::{ANY_TAG, LiveWorker, UnservedTasks, Workforce};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::{Result, Store, boxed};
use serde::Serialize;

use super::overdue::{find_similar_tag, is_for_coding_agents};

/// A kind of ready task that no live worker takes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct MissingWorker {
    /// The tasks' tag, or [`ANY_TAG`] if they have none.
    pub tag: String,
    /// The capabilities that they require.
    pub requires: Vec<String>,
}

impl MissingWorker {
    fn for_task(task: &TaskRecord) -> Vec<Self> {
        let mut tags = task.tags.clone();
        if tags.is_empty() {
            tags.push(ANY_TAG.to_owned());
        }

        // A cleanup's capability comes with its tag.
        let requires = match task.facts().cleanup_of() {
            Some(_) => Vec::new(),
            None => task.requires.clone(),
        };
        let describe = |tag| Self {
            tag,
            requires: requires.clone(),
        };
        tags.into_iter().map(describe).collect()
    }
}

/// Lists the workers that the tasks at the front of the queues are missing.
#[boxed]
pub async fn list_missing_workers(store: &Store) -> Result<Vec<MissingWorker>> {
    let (queues, roster) = tokio::try_join!(biased; store.ready_queues(), Roster::read(store))?;
    let tasks = queues.iter().flat_map(|queue| &queue.first);
    roster
        .find_missing(store, tasks.map(|task| &task.record).collect())
        .await
}

/// Lists the workers that a ready task is missing.
#[boxed]
pub async fn find_missing_workers(store: &Store, task: &TaskRecord) -> Result<Vec<MissingWorker>> {
    Roster::read(store).await?.find_missing(store, vec![task]).await
}

/// The workspace's live workers, and the ones that it has lost.
struct Roster {
    workers: Vec<LiveWorker>,
    workforce: Workforce,
    unserved: Vec<UnservedTasks>,
}

impl Roster {
    async fn read(store: &Store) -> Result<Self> {
        let (workers, workforce, unserved) =
            tokio::try_join!(biased; store.workers(), store.workforce(), store.unserved_tasks())?;
        Ok(Self {
            workers,
            workforce,
            unserved,
        })
    }

    async fn find_missing(&self, store: &Store, mut tasks: Vec<&TaskRecord>) -> Result<Vec<MissingWorker>> {
        // A team that has stopped says so itself, and how to continue.
        tasks.retain(|task| !task.facts().is_part_of_run());
        tasks.retain(|task| !self.workers.iter().any(|worker| worker.takes_task(task)));

        // Any other task only needs a worker if one has asked for its tag before.
        let doubtful = tasks.iter().filter(|task| !self.expects_worker(task));
        let tags = Vec::from_iter(BTreeSet::from_iter(doubtful.flat_map(|task| task.tags.clone())));
        let exited = store.last_workers(&tags).await?;
        let known = Vec::from_iter(tags.iter().zip(exited).filter_map(|(tag, last)| last.map(|_| tag)));
        tasks.retain(|task| self.expects_worker(task) || task.tags.iter().any(|tag| known.contains(&tag)));

        let missing = BTreeSet::from_iter(tasks.into_iter().flat_map(MissingWorker::for_task));
        Ok(Vec::from_iter(missing))
    }

    /// Returns whether a task is meant for a worker, rather than for whoever picks it up.
    fn expects_worker(&self, task: &TaskRecord) -> bool {
        let tags = task.tags.clone();
        if self.unserved.iter().any(|lost| tags.contains(&lost.vacancy.tag)) {
            return true;
        }
        if is_for_coding_agents(task, self.workforce) {
            return !task.facts().is_from_plan() && find_similar_tag(&tags, self.workers.iter()).is_some();
        }
        !tags.is_empty() || self.workforce.has_had_service
    }
}

//! Reads the task graph from a backend.
//!
//! Following dependencies would take a round trip for each layer, so the whole graph is read from the index instead.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::op::decode;
use agentcoord::core::record::{DependencyRecord, Event, TaskRecord};
use agentcoord::core::table::{Entry, Keyed, Range, Table};
use agentcoord::core::task::facts::dropped;
use agentcoord::core::task::{DependencyState, Task, TaskFilter, TaskStatus, WaitCause};
use futures_util::future::{try_join, try_join_all, try_join3};

use super::model::{GraphProgress, TaskGraph};

/// The number of index entries in one scan.
const SCAN_PAGE_ENTRIES: usize = 10_000;

/// The number of tasks in one fetch.
const FETCH_PAGE_TASKS: usize = 200;

/// The number of fetches that are sent together.
const CONCURRENT_FETCHES: usize = 64;

impl TaskGraph {
    /// Reads every task and dependency. This takes a few round trips per 10,000 tasks, whatever the graph's shape.
    pub async fn load(store: &Store) -> Result<Self> {
        Ok(GraphRecords::load(store).await?.to_graph())
    }
}

/// What to do about the tasks that are waiting for approvals, if there's more than a page of them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Approvals {
    Read,
    Count,
}

impl GraphProgress {
    /// Counts the tasks without reading the graph, so a stuck task counts as blocked.
    pub async fn read(store: &Store) -> Result<Self> {
        Ok(Self::read_with_waiting(store).await?.0)
    }

    /// Like [`Self::read`], but also returns the tasks whose handlers have stopped at a wait.
    pub async fn read_with_waiting(store: &Store) -> Result<(Self, Vec<Task>)> {
        let (progress, mut scheduled) = Self::read_waits(store, Approvals::Read).await?;
        scheduled.retain(|task| task.facts().wait().is_some());
        Ok((progress, scheduled))
    }

    /// Like [`Self::read_with_waiting`], but returns all the scheduled tasks that it has read. If many tasks are
    /// waiting for approvals, most of them are only counted.
    #[doc(hidden)]
    pub async fn read_briefly(store: &Store) -> Result<(Self, Vec<Task>)> {
        Self::read_waits(store, Approvals::Count).await
    }

    #[boxed]
    async fn read_waits(store: &Store, approvals: Approvals) -> Result<(Self, Vec<Task>)> {
        let (state, active, (scheduled, unread_waits)) =
            try_join3(store.state(), list_active(store), list_scheduled(store, approvals)).await?;

        let counts = state.counts;
        let size = |count: i64| usize::try_from(count).unwrap_or(0);
        let mut progress = Self {
            done: size(counts.completed),
            active: size(counts.claimed + counts.in_progress),
            ready: size(counts.pending),
            scheduled: size(counts.scheduled),
            blocked: size(counts.blocked),
            failed: size(counts.failed + counts.dead),
            dead: size(counts.dead),
            cancelled: size(counts.cancelled),
            waiting: unread_waits,
            ..Self::default()
        };
        for task in active.iter().chain(&scheduled) {
            progress.count_detail(task);
        }
        if progress.cancelled > 0 {
            for task in list_dropped(store).await? {
                progress.count_detail(&task);
            }
        }
        Ok((progress, scheduled))
    }
}

/// Reads a page of each active state. One listing of both would take another round trip.
async fn list_active(store: &Store) -> Result<Vec<Task>> {
    let list = async |status| {
        let filter = TaskFilter {
            statuses: vec![status],
            limit: FETCH_PAGE_TASKS,
            ..TaskFilter::default()
        };
        store.tasks().list(&filter).await
    };
    let (claimed, started) = try_join(list(TaskStatus::Claimed), list(TaskStatus::InProgress)).await?;

    // A task that has just started may be in both.
    let mut tasks = claimed.items;
    tasks.retain(|task| started.items.iter().all(|other| other.id != task.id));
    tasks.extend(started.items);
    Ok(tasks)
}

/// Reads a page of stand-ins and one of dropped tasks. In a larger queue, the others count as cancelled and done.
async fn list_dropped(store: &Store) -> Result<Vec<Task>> {
    let mut filter = TaskFilter {
        statuses: vec![TaskStatus::Cancelled],
        limit: FETCH_PAGE_TASKS,
        ..TaskFilter::default()
    };
    let mut tasks = store.tasks().list(&filter).await?.items;
    tasks.retain(|task| task.facts().is_dropped());

    if !tasks.is_empty() {
        filter.statuses = vec![TaskStatus::Completed];
        filter.text = Some(dropped::TITLE_PREFIX.to_owned());
        tasks.extend(store.tasks().list(&filter).await?.items);
    }
    Ok(tasks)
}

/// Reads scheduled tasks for as long as some of them are waiting, so a long backlog of retries only costs one page.
///
/// Also returns how many of the unread ones are waiting for approvals.
async fn list_scheduled(store: &Store, approvals: Approvals) -> Result<(Vec<Task>, usize)> {
    let mut filter = TaskFilter {
        statuses: vec![TaskStatus::Scheduled],
        limit: FETCH_PAGE_TASKS,
        ..TaskFilter::default()
    };

    let mut tasks = Vec::new();
    loop {
        let page = store.tasks().list(&filter).await?;
        let has_waiting = page.items.iter().any(|task| task.facts().wait().is_some());
        let has_other_waits = page
            .items
            .iter()
            .any(|task| task.facts().wait().is_some() && !awaits_approval(task));
        tasks.extend(page.items);

        filter.cursor = page.cursor;
        if filter.cursor.is_none() || !has_waiting {
            return Ok((tasks, 0));
        }
        if approvals == Approvals::Count
            && !has_other_waits
            && let Some(unread) = count_unread_approvals(store, &tasks).await?
        {
            return Ok((tasks, unread));
        }
    }
}

/// Works out how many tasks besides these are waiting for approvals, unless there are few enough to read.
///
/// The counters don't say whose an approval is, so an agent's own request can make a retry count as a wait.
async fn count_unread_approvals(store: &Store, read: &[Task]) -> Result<Option<usize>> {
    let counts = store.state().await?.counts;
    let size = |count: i64| usize::try_from(count).unwrap_or(0);

    let known = read.iter().filter(|task| awaits_approval(task)).count();
    let unread = size(counts.approvals).saturating_sub(known);
    let unread = unread.min(size(counts.scheduled).saturating_sub(read.len()));
    Ok((unread > FETCH_PAGE_TASKS).then_some(unread))
}

fn awaits_approval(task: &Task) -> bool {
    let wait = task.facts().wait();
    wait.is_some_and(|wait| matches!(wait.cause, WaitCause::Approval(_)))
}

/// The records that a graph is made of. Events keep them up to date, which is much cheaper than reading them again.
#[derive(Debug)]
pub struct GraphRecords {
    tasks: BTreeMap<String, TaskRecord>,
    dependencies: BTreeMap<String, DependencyRecord>,
}

impl GraphRecords {
    /// Reads every task and dependency.
    pub async fn load(store: &Store) -> Result<Self> {
        load(store).await
    }

    /// Applies an event. It does no harm if that happened before the records were read.
    pub fn apply(&mut self, event: &Event) -> Result<()> {
        for image in &event.images {
            let key = image.key.clone();
            let bytes = &image.record;
            match (image.table, bytes.is_empty()) {
                (Table::Task, true) => drop(self.tasks.remove(&key)),
                (Table::Task, false) => drop(self.tasks.insert(key, decode(bytes, "task")?)),
                (Table::Dependency, true) => drop(self.dependencies.remove(&key)),
                (Table::Dependency, false) => drop(self.dependencies.insert(key, decode(bytes, "dependency")?)),
                _ => {}
            }
        }
        Ok(())
    }

    /// Builds the graph.
    #[must_use]
    pub fn to_graph(&self) -> TaskGraph {
        let tasks = self
            .tasks
            .clone()
            .into_iter()
            .map(|(key, record)| Keyed { key, record });
        TaskGraph::new(
            tasks.collect(),
            &self.dependencies.values().cloned().collect::<Vec<_>>(),
        )
    }
}

#[boxed]
async fn load(store: &Store) -> Result<GraphRecords> {
    let (listed, links) = try_join(store.all_task_keys(), scan(store, Range::under(&["dep"]))).await?;
    let dependencies: Vec<_> = links.iter().filter_map(parse_dependency).collect();

    // A task that changed status between the scans may be in no list, and mustn't be mistaken for a pruned one.
    let listed = listed.iter().map(String::as_str);
    let linked = dependencies
        .iter()
        .flat_map(|link| [&*link.dependency, &*link.dependent]);
    let keys: BTreeSet<&str> = listed.chain(linked).collect();
    let keys: Vec<String> = keys.into_iter().map(str::to_owned).collect();

    let mut records = Vec::with_capacity(keys.len());
    for batch in keys.chunks(FETCH_PAGE_TASKS * CONCURRENT_FETCHES) {
        let pages = batch.chunks(FETCH_PAGE_TASKS).map(|page| store.task_records(page));
        records.extend(try_join_all(pages).await?.into_iter().flatten());
    }

    let tasks = keys.into_iter().zip(records);
    let with_key = |link: DependencyRecord| (format!("{}/{}", link.dependency, link.dependent), link);
    Ok(GraphRecords {
        tasks: tasks.filter_map(|(key, record)| Some((key, record?))).collect(),
        dependencies: dependencies.into_iter().map(with_key).collect(),
    })
}

async fn scan(store: &Store, mut range: Range) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    loop {
        let page = store.engine().scan(&range, SCAN_PAGE_ENTRIES).await?;
        let is_last_page = page.len() < SCAN_PAGE_ENTRIES;
        entries.extend(page);

        match entries.last() {
            Some(last) if !is_last_page => range = range.after(last),
            _ => return Ok(entries),
        }
    }
}

/// A dependency's index entry has all the fields of its record, which saves fetching it.
fn parse_dependency(entry: &Entry) -> Option<DependencyRecord> {
    let [_, _, state, key] = entry.parts()[..] else {
        return None;
    };
    let (dependency, dependent) = key.split_once('/')?;
    let states = [DependencyState::Open, DependencyState::Lost, DependencyState::Done];

    Some(DependencyRecord {
        dependency: dependency.to_owned(),
        dependent: dependent.to_owned(),
        state: states.into_iter().find(|known| known.word() == state)?,
        position: None,
    })
}

//! Reads the task graph from a backend.
//!
//! Following dependencies would take a round trip for each layer, so the whole graph is read from the index instead.

use std::collections::BTreeSet;

use agentcoord::core::boxed;
use agentcoord::core::record::DependencyRecord;
use agentcoord::core::table::{Entry, Keyed, Range};
use agentcoord::core::task::DependencyState;
use agentcoord::{Result, Store};
use futures_util::future::{try_join_all, try_join3};

use super::model::TaskGraph;

/// The number of index entries in one scan.
const SCAN_PAGE_ENTRIES: usize = 10_000;

/// The number of tasks in one fetch.
const FETCH_PAGE_TASKS: usize = 200;

/// The number of fetches that are sent together.
const CONCURRENT_FETCHES: usize = 64;

impl TaskGraph {
    /// Reads every task and dependency. This takes a few round trips per 10,000 tasks, whatever the graph's shape.
    pub async fn load(store: &Store) -> Result<Self> {
        load(store).await
    }
}

#[boxed]
async fn load(store: &Store) -> Result<TaskGraph> {
    let (pending, others, links) = try_join3(
        scan(store, Range::under(&["ready", ""])),
        scan(store, Range::under(&["status"])),
        scan(store, Range::under(&["dep"])),
    )
    .await?;
    let dependencies: Vec<_> = links.iter().filter_map(parse_dependency).collect();

    // A task that changed status between the scans may be in neither list, and mustn't be mistaken for a pruned one.
    let listed = pending.iter().chain(&others).map(Entry::key);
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
    let tasks = tasks.filter_map(|(key, record)| Some(Keyed { key, record: record? }));
    Ok(TaskGraph::new(tasks.collect(), &dependencies))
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
    })
}

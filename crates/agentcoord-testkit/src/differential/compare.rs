//! Compares everything that two backends store.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::Csn;
use agentcoord_core::limits::SEAL_RUN;
use agentcoord_core::memory::MemoryEngine;
use agentcoord_core::op::{Actor, Call, decode};
use agentcoord_core::record::{
    Event, Image, MessageRecord, RingRecord, State, TaskRecord, TaskTicketRecord, ThreadRecord,
};
use agentcoord_core::snapshot::Derived;
use agentcoord_core::store::Store;
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::task::{TaskFilter, TaskStatus};

use super::flow::GROUPS;
use super::operations::TAGS;
use super::wait_invariants::{check_unread_messages, check_waits};
use crate::describe::describe;

/// How many entries, records or blobs are requested at once.
const PAGE_SIZE: usize = 500;

pub(super) struct Comparison {
    pub(super) oracle: MemoryEngine,
    pub(super) engine: Arc<dyn Engine>,
    /// The keys of every record that has ever existed, used to find records that should have been removed.
    keys: BTreeSet<(Table, String)>,
    /// The names of all blobs in any call or event, including refused ones.
    blobs: BTreeSet<String>,
    csn: Csn,
}

impl Comparison {
    pub(super) fn new(oracle: MemoryEngine, engine: Arc<dyn Engine>) -> Self {
        Self {
            oracle,
            engine,
            keys: BTreeSet::new(),
            blobs: BTreeSet::new(),
            csn: Csn(0),
        }
    }

    /// Records the keys of anything a call might leave behind.
    pub(super) fn track_keys(&mut self, call: &Call) {
        self.blobs.extend(call.blobs.iter().map(|blob| blob.name.clone()));
        if let Actor::Session(id) = &call.actor {
            self.keys.insert((Table::Pulse, id.to_string()));
            self.keys.insert((Table::Pulse, format!("{id}/runs")));
        }
        let slot = RingRecord::key(&call.client, call.request);
        self.keys.insert((Table::Ring, slot));
    }

    /// Compares what the last operation changed: the shared state and the events, which it passes to `observe`.
    pub(super) async fn compare_changes(&mut self, mut observe: impl FnMut(&Event)) -> Result<(), String> {
        let (expected, _) = check_read(self.oracle.state().await)?;
        let (actual, _) = check_read(self.engine.state().await)?;
        check_equal("the shared state", &expected, &actual)?;

        if expected.csn > self.csn {
            let expected = check_read(self.oracle.events(self.csn, PAGE_SIZE).await)?;
            let actual = check_read(self.engine.events(self.csn, PAGE_SIZE).await)?;
            for event in &expected {
                observe(event);
                self.csn = self.csn.max(event.csn);
                self.blobs.extend(event.texts.iter().cloned());
                self.keys
                    .extend(event.images.iter().map(|image| (image.table, image.key.clone())));
            }
            // Events with different bytes can have the same content.
            if expected != actual {
                let summarize = |events: &[Event]| events.iter().map(EventSummary::new).collect::<Vec<_>>();
                check_equal("the events", &summarize(&expected), &summarize(&actual))?;
            }
        }
        Ok(())
    }

    /// Compares every index entry, record and blob.
    pub(super) async fn compare_all(&mut self) -> Result<(), String> {
        self.check_listings().await?;

        let entries = self.all_entries().await?;
        let expected = self.oracle.dump();
        if expected.entries != entries {
            let missing: Vec<_> = expected.entries.difference(&entries).take(5).collect();
            let extra: Vec<_> = entries.difference(&expected.entries).take(5).collect();
            return Err(format!(
                "index entries differ; missing {missing:?}, unexpected {extra:?}"
            ));
        }

        self.keys.extend(expected.records.keys().cloned());
        self.keys.extend(entries.iter().filter_map(referenced_record));
        self.keys.extend(keys_past_the_end(&expected.state, &expected.records));

        let mut derived = Derived::default();
        for table in Table::ALL {
            let keys: Vec<String> = self
                .keys
                .iter()
                .filter(|(other, _)| *other == table)
                .map(|(_, key)| key.clone())
                .collect();
            for page in keys.chunks(PAGE_SIZE) {
                let records = check_read(self.engine.fetch(table, page).await)?;
                check_equal("the number of fetched records", &page.len(), &records.len())?;
                for (key, actual) in page.iter().zip(records) {
                    let expected = expected
                        .records
                        .get(&(table, key.clone()))
                        .map(|bytes| describe(table, bytes));
                    let actual_text = actual.as_ref().map(|bytes| describe(table, bytes));
                    check_equal(&format!("record {}/{key}", table.name()), &expected, &actual_text)?;
                    if let Some(bytes) = actual {
                        check_read(derived.add(table, key, &bytes))?;
                    }
                }
            }
        }

        check_no_missed_dispatch(&expected.records)?;
        check_flags(&expected.records)?;
        check_waits(&expected.records)?;
        check_unread_messages(&expected.records)?;
        self.check_derived(&derived, &entries).await?;
        self.compare_blobs().await
    }

    /// Checks that the index and counters are consistent with the records.
    async fn check_derived(&self, derived: &Derived, entries: &BTreeSet<Entry>) -> Result<(), String> {
        if derived.entries != *entries {
            let missing: Vec<_> = derived.entries.difference(entries).take(5).collect();
            let extra: Vec<_> = entries.difference(&derived.entries).take(5).collect();
            return Err(format!(
                "the index does not match the records; missing {missing:?}, unexpected {extra:?}"
            ));
        }

        let (state, _) = check_read(self.engine.state().await)?;
        check_equal(
            "the counters and what the records imply",
            &derived.counts,
            &state.counts,
        )?;

        for (index, hint) in [
            ("due", state.next_due),
            ("idle", state.next_due),
            ("cal", state.next_calendar),
        ] {
            let range = Range::under(&[index]);
            let first = entries.range(Entry(range.from)..Entry(range.to)).next();
            if let Some(first) = first
                && first.parts()[1].parse::<u64>().is_ok_and(|at| at < hint)
            {
                return Err(format!("next of `{index}` is {hint}, but the first entry is {first:?}"));
            }
        }
        Ok(())
    }

    async fn compare_blobs(&self) -> Result<(), String> {
        let names: Vec<String> = self.blobs.iter().cloned().collect();
        for page in names.chunks(PAGE_SIZE) {
            let expected = check_read(self.oracle.blobs(page).await)?;
            let actual = check_read(self.engine.blobs(page).await)?;
            for ((name, expected), actual) in page.iter().zip(expected).zip(actual) {
                check_equal(&format!("blob {name}"), &expected, &actual)?;
            }
        }
        Ok(())
    }

    /// Checks that listing a group or a tag finds the same tasks as going through all of them.
    async fn check_listings(&self) -> Result<(), String> {
        let store = Store::new(Arc::clone(&self.engine));
        let list = async |tags| {
            let filter = TaskFilter {
                tags,
                ..TaskFilter::default()
            };
            check_read(store.tasks().list(&filter).await).map(|page| page.items)
        };

        let all = list(Vec::new()).await?;
        let group_tags = GROUPS.map(|group| format!("in-group:{group}"));
        for tag in group_tags.into_iter().chain(TAGS.map(str::to_owned)) {
            let expected = Vec::from_iter(
                all.iter()
                    .filter(|task| task.is_selected_by(&tag))
                    .map(|task| &task.key),
            );
            let listed = list(vec![tag]).await?;
            check_equal(
                "a tag's listing",
                &expected,
                &Vec::from_iter(listed.iter().map(|task| &task.key)),
            )?;
        }
        Ok(())
    }

    async fn all_entries(&self) -> Result<BTreeSet<Entry>, String> {
        let mut range = Range {
            from: Vec::new(),
            to: vec![0xff],
        };

        let mut all = BTreeSet::new();
        loop {
            let page = check_read(self.engine.scan(&range, PAGE_SIZE).await)?;
            if !page.is_sorted_by(|a, b| a < b) {
                return Err(format!("entries are not in order: {page:?}"));
            }
            let Some(last) = page.last() else { return Ok(all) };
            range = range.after(last);
            all.extend(page);
        }
    }

    /// Returns the last commit sequence number and the number of records.
    pub(super) fn size(&self) -> (u64, usize) {
        (self.csn.0, self.oracle.dump().records.len())
    }
}

/// An event in readable form, regardless of the field order in its records.
#[derive(Debug, PartialEq)]
struct EventSummary {
    csn: Csn,
    head: String,
    wakes: Vec<String>,
    images: Vec<(Table, String, Option<String>)>,
    texts: Vec<String>,
    gone: Vec<String>,
}

impl EventSummary {
    fn new(event: &Event) -> Self {
        let Event {
            csn,
            at,
            client,
            request,
            actor,
            verb,
            wakes,
            images,
            texts,
            gone,
        } = event;

        let record = |image: &Image| (!image.record.is_empty()).then(|| describe(image.table, &image.record));
        let mut images: Vec<_> = images
            .iter()
            .map(|image| (image.table, image.key.clone(), record(image)))
            .collect();
        images.sort();
        let mut wakes = wakes.clone();
        wakes.sort();
        let texts = texts.clone();
        let mut gone = gone.clone();
        gone.sort();

        Self {
            csn: *csn,
            head: format!("at {at} {verb} by {actor:?} as {client}-{request}"),
            wakes,
            images,
            texts,
            gone,
        }
    }
}

/// Returns the record that an index entry refers to.
fn referenced_record(entry: &Entry) -> Option<(Table, String)> {
    let parts = entry.parts();
    let table = match parts[..] {
        ["due" | "cal" | "idle", _, table, _] | ["own", _, table, _] | ["id", table, _] | ["final", table, ..] => {
            Table::parse(table)?
        }
        ["path", _, "h" | "hs", ..] | ["held", ..] => Table::Lock,
        ["waits", ..] | ["path", _, "w" | "ws", ..] => Table::LockTicket,
        [
            "ready" | "status" | "tag" | "touch" | "line" | "open" | "cleanup" | "paused" | "parked" | "unread",
            ..,
        ] => Table::Task,
        ["step", ..] => Table::Step,
        ["letter", ..] => Table::Letter,
        ["want", ..] => Table::TaskTicket,
        ["dep" | "needs", ..] => Table::Dependency,
        ["live" | "here" | "tree" | "bound", ..] => Table::Session,
        ["name" | "configured", ..] => Table::Agent,
        ["thread" | "tagged", ..] => Table::Thread,
        ["inbox", ..] => Table::Message,
        ["approval" | "asks", ..] => Table::Approval,
        _ => return None,
    };
    Some((table, entry.key().to_owned()))
}

/// Checks that each record that belongs to a task has that task, and that the task says so. Otherwise, the rules would
/// skip the record.
fn check_flags(records: &BTreeMap<(Table, String), Vec<u8>>) -> Result<(), String> {
    let mut tasks = BTreeMap::new();
    for ((_, key), bytes) in records.iter().filter(|((table, _), _)| *table == Table::Task) {
        let task = check_read(decode::<TaskRecord>(bytes, "task"))?;
        tasks.extend([(task.id.to_string(), task.clone()), (key.clone(), task)]);
    }

    for (table, key) in records.keys() {
        let (first, rest) = key.split_once('/').unwrap_or_default();
        let has = |name: &str, flag: fn(&TaskRecord) -> bool| tasks.get(name).is_some_and(flag);
        let is_flagged = match table {
            Table::Step => has(first, |task| task.has_history.is_some()),
            Table::Key if first == "calls" => has(rest, |task| task.has_history.is_some()),
            Table::Letter => has(first, |task| task.messages_sent.is_some()),
            // A completed task can be pruned before its completed dependents.
            Table::Dependency => {
                has(rest, |task| task.has_dependencies.is_some())
                    && !has(first, |task| task.has_dependents.is_none() && !task.status.is_final())
            }
            _ => true,
        };
        if !is_flagged {
            return Err(format!("no task accounts for {}/{key}", table.name()));
        }
    }
    Ok(())
}

/// Checks that no waiting claim matches a pending task, unless the search for that task is still under way.
fn check_no_missed_dispatch(records: &BTreeMap<(Table, String), Vec<u8>>) -> Result<(), String> {
    let records_in = |table| records.iter().filter(move |((t, _), _)| *t == table);
    let mut waiting = Vec::new();
    for ((_, ticket), bytes) in records_in(Table::TaskTicket) {
        waiting.push((ticket, check_read(decode::<TaskTicketRecord>(bytes, "task_ticket"))?));
    }

    for ((_, key), bytes) in records_in(Table::Task) {
        let task = check_read(decode::<TaskRecord>(bytes, "task"))?;
        let is_ready = task.status == TaskStatus::Pending && task.search.is_none();
        let matches = |waiter: &TaskTicketRecord| {
            ((waiter.tags.is_empty() && !task.needs_tag()) || waiter.tags.iter().any(|tag| task.is_selected_by(tag)))
                && task.requires.iter().all(|r| waiter.capabilities.contains(r))
        };
        if let Some((ticket, _)) = waiting.iter().find(|(_, w)| is_ready && w.is_queued() && matches(w)) {
            return Err(format!(
                "claim {ticket} is waiting even though it matches pending task {key}"
            ));
        }
    }
    Ok(())
}

/// Returns the keys just past each thread's last message, the last audit entry and the last seal. No record should
/// exist at any of them.
fn keys_past_the_end(state: &State, records: &BTreeMap<(Table, String), Vec<u8>>) -> Vec<(Table, String)> {
    let mut keys = vec![(Table::Audit, (state.audit + 1).to_string())];
    keys.push((Table::Seal, (state.sealed / SEAL_RUN + 2).to_string()));
    for ((_, key), bytes) in records.iter().filter(|((table, _), _)| *table == Table::Thread) {
        if let Ok(thread) = decode::<ThreadRecord>(bytes, "thread") {
            keys.push((Table::Message, MessageRecord::key(key, thread.count + 1)));
        }
    }
    keys
}

fn check_read<T>(result: agentcoord_core::Result<T>) -> Result<T, String> {
    result.map_err(|e| format!("a read failed: {e:?}"))
}

fn check_equal<T: PartialEq + Debug>(what: &str, expected: &T, actual: &T) -> Result<(), String> {
    if expected == actual {
        return Ok(());
    }
    Err(format!(
        "{what}: the state machine has\n    {expected:?}\nbut the backend has\n    {actual:?}"
    ))
}

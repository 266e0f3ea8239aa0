//! Requests and reads, implemented once for all backends. A request is a transaction, and a read is made of fetches and
//! scans.
//!
//! The rules live in the state machine and the Lua scripts, not here. Independent reads are issued together, so that a
//! remote backend can handle them in one round trip.

mod agent;
mod approval;
mod audit;
mod backlog;
mod board;
mod erasure;
mod expired;
mod failures;
mod finished;
mod flow;
mod history;
mod holdings;
mod inbox;
mod limiter;
mod listing;
mod lock;
mod parked;
mod pending;
mod ready;
mod repeats;
mod schedule;
mod search;
mod steps;
mod task;
mod workers;
mod workflow;

use std::fmt;
use std::sync::Arc;

use crate::agent::AgentRegistry;
use crate::approval::ApprovalWorkflow;
use crate::audit::AuditLog;
use crate::board::Board;
use crate::boxed;
use crate::engine::{Engine, EngineKind};
use crate::error::{Error, Noun, Result};
use crate::ids::{Csn, Id, IdPrefix, candidate_keys};
use crate::key_table::typed::{self, TypedRecord};
use crate::lock::FileLocks;
use crate::op::{Blob, Call, Op, Verb, answer, decode};
use crate::record::{Counts, Event, State};
use crate::request::KeyRecord;
use crate::table::{Entry, Keyed, Range, Record, Table, index};
use crate::task::TaskQueue;
use crate::time::LeaseClock;

/// The number of entries per scan when reading a whole range.
const SCAN_PAGE_SIZE: usize = 1_000;
/// The number of records per fetch.
const FETCH_PAGE_SIZE: usize = 200;
/// The number of blobs per read. The Redis backend splits a read further if they're large.
const BLOB_PAGE_SIZE: usize = 32;
/// The maximum number of candidates listed for an ambiguous ID.
const MAX_CANDIDATES: usize = 6;

/// Lists the keys of the records that these entries belong to.
fn record_keys<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Vec<String> {
    entries.into_iter().map(|entry| entry.key().to_owned()).collect()
}

/// Decodes the records that were fetched for `keys`.
#[inline(never)]
fn decode_records<T: Record>(keys: &[String], stored: Vec<Option<Vec<u8>>>) -> Result<Vec<Option<T>>> {
    let mut records = Vec::with_capacity(keys.len());
    for (bytes, key) in stored.into_iter().zip(keys) {
        let decode = |bytes: Vec<u8>| decode(&bytes, &format!("{}/{key}", T::TABLE.name()));
        records.push(bytes.map(decode).transpose()?);
    }
    Ok(records)
}

/// Read access to a workspace, for listing and searching its locks, agents, tasks, messages, approvals and audit log.
///
/// It works on top of any [`Engine`], which its clones share.
#[derive(Clone)]
pub struct Store {
    engine: Arc<dyn Engine>,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("kind", &self.engine.kind())
            .field("epoch", &self.engine.epoch())
            .finish_non_exhaustive()
    }
}

impl Store {
    /// Wraps `engine`, without reading anything yet.
    #[doc(hidden)]
    #[must_use]
    pub fn new(engine: Arc<dyn Engine>) -> Self {
        Self { engine }
    }

    /// Returns which kind of backend this is.
    #[must_use]
    pub fn kind(&self) -> EngineKind {
        self.engine.kind()
    }

    /// Returns the queries for file locks.
    #[must_use]
    pub fn locks(&self) -> &dyn FileLocks {
        self
    }

    /// Returns the queries for agents.
    #[must_use]
    pub fn agents(&self) -> &dyn AgentRegistry {
        self
    }

    /// Returns the queries for tasks.
    #[must_use]
    pub fn tasks(&self) -> &dyn TaskQueue {
        self
    }

    /// Returns the queries for threads and messages.
    #[must_use]
    pub fn board(&self) -> &dyn Board {
        self
    }

    /// Returns the queries for approvals.
    #[must_use]
    pub fn approvals(&self) -> &dyn ApprovalWorkflow {
        self
    }

    /// Returns the queries for the audit log.
    #[must_use]
    pub fn audit(&self) -> &dyn AuditLog {
        self
    }

    /// Returns the underlying `Engine`, for operations that no component offers.
    #[doc(hidden)]
    #[must_use]
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.engine
    }

    /// Runs one mutation.
    #[doc(hidden)]
    pub async fn run<V: Verb>(&self, op: &Op<V>) -> Result<V::Reply> {
        let call = Call::encode(op)?;
        answer::<V>(&self.engine.step(call).await?)
    }

    /// Reads the counters and the current lease clock.
    pub async fn now(&self) -> Result<(Counts, LeaseClock)> {
        self.state().await.map(|state| (state.counts, state.clock))
    }

    /// Reads the counters and clocks as of the last transaction, with the lease clock advanced to the present.
    #[doc(hidden)]
    pub async fn state(&self) -> Result<State> {
        let (state, reading) = self.engine.state().await?;
        // The stored clock stopped at the last transaction, so leases would seem to have more time left than they do.
        let clock = state.clock.at(&reading, self.engine.epoch());
        Ok(State { clock, ..state })
    }

    /// Reads up to `limit` events following `after`. The result is empty if there are none.
    #[doc(hidden)]
    pub async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.engine.events(after, limit).await
    }

    async fn get<T: Record>(&self, key: &str) -> Result<Option<T>> {
        Ok(self.get_all::<T>(&[key.to_owned()]).await?.pop().flatten())
    }

    /// Reads records in the same order as `keys`, with `None` for any that are missing.
    async fn get_all<T: Record>(&self, keys: &[String]) -> Result<Vec<Option<T>>> {
        decode_records(keys, self.fetch_all(T::TABLE, keys).await?)
    }

    #[boxed]
    async fn fetch_all(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        let mut records = Vec::with_capacity(keys.len());
        for page in keys.chunks(FETCH_PAGE_SIZE) {
            records.extend(self.engine.fetch(table, page).await?);
        }
        Ok(records)
    }

    /// Reads typed records that never expire, in the same order as `keys`.
    async fn get_typed<T: TypedRecord>(&self, keys: Vec<String>) -> Result<Vec<Option<T>>> {
        let stored = self.get_all::<KeyRecord>(&keys).await?;
        keys.iter()
            .zip(stored)
            .map(|(key, stored)| typed::decode(key, stored, 0))
            .collect()
    }

    /// Reads records along with their keys, in the same order as `keys`, skipping any that are missing.
    async fn get_keyed<T: Record>(&self, keys: Vec<String>) -> Result<Vec<Keyed<T>>> {
        let records = self.get_all::<T>(&keys).await?;
        let with_key = |(key, record): (String, Option<T>)| Some(Keyed { key, record: record? });
        Ok(keys.into_iter().zip(records).filter_map(with_key).collect())
    }

    #[boxed]
    async fn scan_all(&self, mut range: Range) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        loop {
            let page = self.engine.scan(&range, SCAN_PAGE_SIZE).await?;
            let is_last_page = page.len() < SCAN_PAGE_SIZE;
            if let Some(last) = page.last() {
                range = range.after(last);
            }

            entries.extend(page);
            if is_last_page {
                return Ok(entries);
            }
        }
    }

    /// Lists the keys of the tasks that are claimed or in progress, by session.
    async fn running_task_keys(&self) -> Result<Vec<String>> {
        let owned = self.scan_all(Range::under(&["own"])).await?;
        Ok(record_keys(owned.iter().filter(|entry| index::is_of_task(entry))))
    }

    /// Lists the keys of all tasks. One that changes its state meanwhile may be listed twice, or not at all.
    #[doc(hidden)]
    #[boxed]
    pub async fn all_task_keys(&self) -> Result<Vec<String>> {
        let pending = self.scan_all(Range::under(&["ready", index::ANY_TAG]));
        let others = self.scan_all(Range::under(&["status"]));
        let (pending, mut keys, others) =
            futures_util::future::try_join3(pending, self.running_task_keys(), others).await?;
        keys.extend(record_keys(pending.iter().chain(&others)));
        Ok(keys)
    }

    /// Reads a record's blobs as strings, in the order given.
    #[boxed]
    async fn read_texts<const N: usize>(&self, noun: &str, id: &Id, fields: [&str; N]) -> Result<[Option<String>; N]> {
        let names = fields.map(|field| Blob::name(noun, id, field));
        let mut blobs = self.engine.blobs(&names).await?.into_iter();

        let mut texts = [const { None }; N];
        for (text, name) in texts.iter_mut().zip(names) {
            if let Some(bytes) = blobs.next().flatten() {
                *text = Some(String::from_utf8(bytes).map_err(|error| Error::corrupt(name, error))?);
            }
        }
        Ok(texts)
    }

    /// Reads any number of blobs as strings, in the order given.
    #[boxed]
    async fn read_blobs(&self, names: &[String]) -> Result<Vec<Option<String>>> {
        let mut texts = Vec::with_capacity(names.len());
        for page in names.chunks(BLOB_PAGE_SIZE) {
            for (name, blob) in page.iter().zip(self.engine.blobs(page).await?) {
                let text = blob.map(String::from_utf8).transpose();
                texts.push(text.map_err(|error| Error::corrupt(name, error))?);
            }
        }
        Ok(texts)
    }

    /// Finds a record by an ID that a user typed: the short ID, a longer form or a unique prefix.
    async fn resolve<T: Record>(&self, noun: Noun, typed: &IdPrefix, record_id: fn(&T) -> &Id) -> Result<Keyed<T>> {
        let digits = typed.as_str();

        // The key could be any of these, so fetch them all in one round trip.
        let keys: Vec<String> = candidate_keys(digits).map(str::to_owned).collect();
        for (record, key) in self.get_all::<T>(&keys).await?.into_iter().zip(keys) {
            if let Some(record) = record.filter(|record| record_id(record).as_str().starts_with(digits)) {
                return Ok(Keyed { key, record });
            }
        }

        // No key matched, so the digits can only be a prefix that's shorter than a key.
        let found = match T::TABLE {
            Table::Task => self.find_tasks_by_prefix(digits).await?,
            table => self.engine.scan(&index::ids(table, digits), MAX_CANDIDATES).await?,
        };

        match &found[..] {
            [] => Err(Error::not_found(noun, digits)),
            [only] => {
                let key = only.key().to_owned();
                let record = self
                    .get::<T>(&key)
                    .await?
                    .ok_or_else(|| Error::not_found(noun, digits))?;
                Ok(Keyed { key, record })
            }
            many => Err(Error::Ambiguous {
                noun,
                prefix: digits.to_owned(),
                candidates: record_keys(many),
            }),
        }
    }
}

//! Writes a state back into Redis, into a generation that is not valid yet: first pages of records, then the changes
//! made meanwhile, then the last changes while no engine serves.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_core::ids::Id;
use agentcoord_core::op::encode_compact;
use agentcoord_core::record::Event;
use agentcoord_core::snapshot::entries_of;
use agentcoord_core::table::{Entry, Table};
use agentcoord_core::{Result, boxed};
use redis::{Pipeline, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{BEGUN, EVENT, Keys, STATE, all};
use crate::purge::sweep;
use crate::wire::{Live, call_server};

/// A changed record: its new content, or none when it was deleted.
pub type Change = (Table, String, Option<Vec<u8>>);

/// Returns a random number for a new generation, so that the number of a failed attempt is never used again.
#[must_use]
pub fn new_generation() -> u64 {
    // Never 1, which is the number of a namespace's first generation.
    u64::from_str_radix(&Id::random().as_str()[..12], 16).unwrap_or(0) | 1 << 47
}

/// Writes to one generation of one namespace.
#[derive(Debug)]
pub struct FailbackWriter {
    keys: Keys,
    namespace: String,
    live: Live,
}

impl FailbackWriter {
    /// Connects and begins the generation, which must be a new one. Writes a marker first; if a flush deletes it, the
    /// generation is never opened.
    ///
    /// # Errors
    /// `Unavailable`; `Invalid` for an invalid name of a namespace.
    pub async fn begin(url: &RedisUrl, namespace: &str, generation: u64, deadlines: Deadlines) -> Result<Self> {
        let keys = Keys::new(namespace, &generation.to_string())?;
        let (_, live) =
            call_server::<Value>(url, redis::cmd("HSET").arg(keys.hot()).arg(BEGUN).arg(1), deadlines).await?;
        Ok(Self {
            keys,
            namespace: namespace.to_owned(),
            live,
        })
    }

    /// Writes records that do not exist there yet.
    ///
    /// # Errors
    /// `Unavailable`; `Corrupt` for a record that cannot be decoded.
    pub async fn records(&self, table: Table, records: &[(String, Vec<u8>)]) -> Result<()> {
        let mut pipe = redis::pipe();
        let mut entered = Vec::new();
        for (key, bytes) in records {
            self.put(&mut pipe, table, key, bytes);
            entered.extend(entries_of(table, key, bytes)?);
        }
        self.enter(&mut pipe, &entered);
        self.send(&pipe).await
    }

    /// Writes changed records, whether they existed before or not. The last change of a record counts.
    ///
    /// # Errors
    /// As [`FailbackWriter::records`].
    pub async fn changes(&self, changes: &[Change]) -> Result<()> {
        let last: BTreeMap<(Table, &str), Option<&Vec<u8>>> = changes
            .iter()
            .map(|(table, key, bytes)| ((*table, key.as_str()), bytes.as_ref()))
            .collect();
        // The index entries of the earlier content have to go, and only that content tells them.
        let mut reads = redis::pipe();
        for (table, key) in last.keys() {
            if table.is_hot() {
                reads.hget(self.keys.hot(), Keys::field(*table, key));
            } else {
                reads.get(self.keys.record(*table, key));
            }
        }
        let before: Vec<Option<Vec<u8>>> = if last.is_empty() {
            Vec::new()
        } else {
            self.live.page(&reads).await.map_err(Fault::without_epoch)?
        };
        let (mut pipe, mut entered, mut removed) = (redis::pipe(), BTreeSet::new(), BTreeSet::new());
        for (((table, key), after), before) in last.into_iter().zip(before) {
            if let Some(before) = before {
                removed.extend(entries_of(table, key, &before)?);
            }
            match after {
                Some(bytes) => {
                    self.put(&mut pipe, table, key, bytes);
                    entered.extend(entries_of(table, key, bytes)?);
                }
                None if table.is_hot() => {
                    pipe.hdel(self.keys.hot(), Keys::field(table, key)).ignore();
                }
                None => {
                    pipe.del(self.keys.record(table, key)).ignore();
                }
            }
        }
        let gone: Vec<&[u8]> = removed.difference(&entered).map(|entry| entry.0.as_slice()).collect();
        if !gone.is_empty() {
            pipe.cmd("ZREM").arg(self.keys.index()).arg(gone).ignore();
        }
        self.enter(&mut pipe, &entered.difference(&removed).cloned().collect::<Vec<_>>());
        self.send(&pipe).await
    }

    /// Writes texts, also when they exist already.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn blobs(&self, blobs: &[(String, Vec<u8>)]) -> Result<()> {
        let mut pipe = redis::pipe();
        for (name, bytes) in blobs {
            pipe.set(self.keys.blob(name), bytes.as_slice()).ignore();
        }
        self.send(&pipe).await
    }

    /// Deletes texts. Some may not exist.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn forget_blobs(&self, names: &[String]) -> Result<()> {
        let mut pipe = redis::pipe();
        for name in names {
            pipe.del(self.keys.blob(name)).ignore();
        }
        self.send(&pipe).await
    }

    /// Appends events to the log, for followers. The events need no state, because the files have it.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn log(&self, events: &[Event]) -> Result<()> {
        let mut pipe = redis::pipe();
        for event in events {
            let bytes = encode_compact(event)?;
            pipe.cmd("XADD")
                .arg(self.keys.events())
                .arg(format!("{}-0", event.csn))
                .arg(EVENT)
                .arg(bytes)
                .ignore();
        }
        self.send(&pipe).await
    }

    /// Writes the shared state. Call this last.
    ///
    /// # Errors
    /// `Unavailable`.
    pub async fn state(&self, bytes: &[u8]) -> Result<()> {
        let mut pipe = redis::pipe();
        pipe.hset(self.keys.hot(), STATE, bytes).ignore();
        self.send(&pipe).await
    }

    /// Deletes all other generations of the namespace, including those of interrupted switches. `are_left_over` is
    /// called after keys were found and before they are deleted. The deletion stops when it returns false, because the
    /// generations may be valid again.
    ///
    /// # Errors
    /// `Unavailable`: some keys may be left. Errors of `are_left_over`.
    pub async fn forget_others(&self, are_left_over: impl Fn() -> Result<bool>) -> Result<()> {
        let is_meant = |key: &str| self.keys.is_of_another_generation(key);
        sweep(&self.live, all(&self.namespace)?, is_meant, || async {
            are_left_over()
        })
        .await
        .map(drop)
    }

    /// Deletes everything that was written, when this generation will not be opened.
    ///
    /// # Errors
    /// `Unavailable`: some keys may be left.
    pub async fn forget(&self) -> Result<()> {
        sweep(&self.live, self.keys.pattern(), |_| true, || async { Ok(true) })
            .await
            .map(drop)
    }

    fn put(&self, pipe: &mut Pipeline, table: Table, key: &str, bytes: &[u8]) {
        if table.is_hot() {
            pipe.hset(self.keys.hot(), Keys::field(table, key), bytes).ignore();
        } else {
            pipe.set(self.keys.record(table, key), bytes).ignore();
        }
    }

    fn enter(&self, pipe: &mut Pipeline, entries: &[Entry]) {
        if !entries.is_empty() {
            let members: Vec<(u8, &[u8])> = entries.iter().map(|entry| (0, entry.0.as_slice())).collect();
            pipe.zadd_multiple(self.keys.index(), &members).ignore();
        }
    }

    #[boxed]
    async fn send(&self, pipe: &Pipeline) -> Result<()> {
        if pipe.is_empty() {
            return Ok(());
        }
        self.live
            .page::<Value>(pipe)
            .await
            .map(drop)
            .map_err(Fault::without_epoch)
    }
}

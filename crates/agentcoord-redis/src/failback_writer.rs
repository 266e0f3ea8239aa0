//! Writes the state back to Redis, into a generation that isn't active yet. Pages of records go first, then the changes
//! made in the meantime, and finally the last few changes while neither backend is active.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{RefUnwindSafe, UnwindSafe};

use agentcoord_core::ids::Id;
use agentcoord_core::op::encode_compact;
use agentcoord_core::record::Event;
use agentcoord_core::snapshot::entries_of;
use agentcoord_core::table::{Entry, Table};
use agentcoord_core::{Result, boxed};
use redis::{Pipeline, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{self, BEGUN_FIELD, EVENT_FIELD, Keys, STATE_FIELD};
use crate::namespace::read_schemas;
use crate::purge::delete_matching;
use crate::routing::call_server;
use crate::snapshot::Cursor;
use crate::wire::ServerConnection;

/// A changed record and its new content, which is `None` if it was deleted.
pub type Change = (Table, String, Option<Vec<u8>>);

/// Returns a random number for a new generation, so that a failed attempt's number is never reused.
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
    conn: ServerConnection,
}

// The type was released with these traits. The connection only lacks them because of its task's handle and its record
// of progress, and a panic can't leave either of those in an invalid state.
impl UnwindSafe for FailbackWriter {}
impl RefUnwindSafe for FailbackWriter {}

impl FailbackWriter {
    /// Connects and starts the generation, which must be new. A marker is written first, and if a flush deletes it, the
    /// generation will never be opened.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails, and `Invalid` if the namespace name is invalid.
    pub async fn begin(url: &RedisUrl, namespace: &str, generation: u64, deadlines: Deadlines) -> Result<Self> {
        let keys = Keys::new(namespace, &generation.to_string())?;
        let (_, conn) = call_server::<Value>(
            url,
            redis::cmd("HSET").arg(keys.hot()).arg(BEGUN_FIELD).arg(1),
            deadlines,
        )
        .await?;

        Ok(Self {
            keys,
            namespace: namespace.to_owned(),
            conn,
        })
    }

    /// Writes records that aren't in this generation yet.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails, and `Corrupt` if a record can't be decoded.
    pub async fn write_records(&self, table: Table, records: &[(String, Vec<u8>)]) -> Result<()> {
        let mut pipe = redis::pipe();
        let mut entries = Vec::new();
        for (key, bytes) in records {
            self.put_record(&mut pipe, table, key, bytes);
            entries.extend(entries_of(table, key, bytes)?);
        }

        self.add_index_entries(&mut pipe, &entries);
        self.send(&pipe).await
    }

    /// Writes changed records, whether or not they already exist. The last change to each record wins.
    ///
    /// # Errors
    /// Same as [`FailbackWriter::write_records`].
    pub async fn write_changes(&self, changes: &[Change]) -> Result<()> {
        let latest: BTreeMap<(Table, &str), Option<&Vec<u8>>> = changes
            .iter()
            .map(|(table, key, bytes)| ((*table, key.as_str()), bytes.as_ref()))
            .collect();
        if latest.is_empty() {
            return Ok(());
        }

        // The old index entries have to be removed, and they can only be derived from the old content.
        let mut reads = redis::pipe();
        for (table, key) in latest.keys() {
            self.get_record(&mut reads, *table, key);
        }
        let before: Vec<Option<Vec<u8>>> = self.conn.send_page(&reads).await.map_err(Fault::into_error)?;

        let mut pipe = redis::pipe();
        let mut old_entries = BTreeSet::new();
        let mut new_entries = BTreeSet::new();
        for (((table, key), after), before) in latest.into_iter().zip(before) {
            if let Some(before) = before {
                old_entries.extend(entries_of(table, key, &before)?);
            }
            match after {
                Some(bytes) => {
                    self.put_record(&mut pipe, table, key, bytes);
                    new_entries.extend(entries_of(table, key, bytes)?);
                }
                None => self.delete_record(&mut pipe, table, key),
            }
        }

        let removed: Vec<&[u8]> = old_entries
            .difference(&new_entries)
            .map(|entry| entry.0.as_slice())
            .collect();
        if !removed.is_empty() {
            pipe.cmd("ZREM").arg(self.keys.index()).arg(removed).ignore();
        }
        let added: Vec<Entry> = new_entries.difference(&old_entries).cloned().collect();
        self.add_index_entries(&mut pipe, &added);

        self.send(&pipe).await
    }

    /// Writes blobs, overwriting any that already exist.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn write_blobs(&self, blobs: &[(String, Vec<u8>)]) -> Result<()> {
        let mut pipe = redis::pipe();
        for (name, bytes) in blobs {
            pipe.set(self.keys.blob(name), bytes.as_slice()).ignore();
        }
        self.send(&pipe).await
    }

    /// Deletes blobs, ignoring any that don't exist.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn delete_blobs(&self, names: &[String]) -> Result<()> {
        let mut pipe = redis::pipe();
        for name in names {
            pipe.del(self.keys.blob(name)).ignore();
        }
        self.send(&pipe).await
    }

    /// Appends events to the log for followers. They're written without state, which SQLite already has.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn append_events(&self, events: &[Event]) -> Result<()> {
        let mut pipe = redis::pipe();
        for event in events {
            let bytes = encode_compact(event)?;
            pipe.cmd("XADD")
                .arg(self.keys.events())
                .arg(format!("{}-0", event.csn))
                .arg(EVENT_FIELD)
                .arg(bytes)
                .ignore();
        }
        self.send(&pipe).await
    }

    /// Copies the tasks' streams from another generation. They keep their expiry.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn copy_streams(&self, generation: &str) -> Result<()> {
        let prefix = self.keys.with_generation(generation).stream("");
        let mut cursor = Cursor::with_large_pages(format!("{prefix}*"));

        while let Some(names) = cursor.next(&self.conn).await.map_err(Fault::into_error)? {
            let mut pipe = redis::pipe();
            for name in &names {
                let copy = self.keys.stream(&name[prefix.len()..]);
                pipe.cmd("COPY").arg(name).arg(copy).arg("REPLACE").ignore();
            }
            self.send(&pipe).await?;
        }
        Ok(())
    }

    /// Writes the shared state. Call this last.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn write_state(&self, bytes: &[u8]) -> Result<()> {
        let mut pipe = redis::pipe();
        pipe.hset(self.keys.hot(), STATE_FIELD, bytes).ignore();
        self.send(&pipe).await
    }

    /// Deletes the namespace's other generations, including those left by interrupted switches, but not the one that
    /// an earlier release wrote. `are_left_over` is called between finding keys and deleting them. Deletion stops if it
    /// returns `false`, because one of those generations may have become active.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails, in which case some keys may remain, or any error from
    /// `are_left_over`.
    pub async fn delete_other_generations(&self, are_left_over: impl Fn() -> Result<bool>) -> Result<()> {
        let pattern = keys::all(&self.namespace)?;
        let schemas = read_schemas(&self.conn, &self.keys.meta()).await;
        let earlier = schemas.map_err(Fault::into_error)?.earlier;
        let kept = earlier.map(|(generation, _)| self.keys.with_generation(&generation));
        let is_kept = |key: &str| kept.as_ref().is_some_and(|kept| kept.contains(key));
        let is_other = |key: &str| self.keys.is_in_other_generation(key) && !is_kept(key);

        delete_matching(&self.conn, pattern, is_other, || async { are_left_over() }).await?;
        Ok(())
    }

    /// Deletes everything written so far. Call this to abandon the generation.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails. Some keys may remain.
    pub async fn discard(&self) -> Result<()> {
        delete_matching(&self.conn, self.keys.pattern(), |_| true, || async { Ok(true) }).await?;
        Ok(())
    }

    fn get_record(&self, pipe: &mut Pipeline, table: Table, key: &str) {
        if table.is_hot() {
            pipe.hget(self.keys.hot(), Keys::field(table, key));
        } else {
            pipe.get(self.keys.record(table, key));
        }
    }

    fn delete_record(&self, pipe: &mut Pipeline, table: Table, key: &str) {
        if table.is_hot() {
            pipe.hdel(self.keys.hot(), Keys::field(table, key)).ignore();
        } else {
            pipe.del(self.keys.record(table, key)).ignore();
        }
    }

    fn put_record(&self, pipe: &mut Pipeline, table: Table, key: &str, bytes: &[u8]) {
        if table.is_hot() {
            pipe.hset(self.keys.hot(), Keys::field(table, key), bytes).ignore();
        } else {
            pipe.set(self.keys.record(table, key), bytes).ignore();
        }
    }

    fn add_index_entries(&self, pipe: &mut Pipeline, entries: &[Entry]) {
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
        self.conn
            .send_page::<Value>(pipe)
            .await
            .map(drop)
            .map_err(Fault::into_error)
    }
}

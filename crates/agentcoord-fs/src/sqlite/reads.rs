//! Database reads. Each is one short SQLite transaction, so it sees a consistent snapshot.

use agentcoord_core::Result;
use agentcoord_core::ids::Csn;
use agentcoord_core::memory::MemoryRows;
use agentcoord_core::mode::ModeRow;
use agentcoord_core::op::decode;
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use rusqlite::types::FromSql;
use rusqlite::{Connection, Params, Row, Transaction, params};

use super::rows::{TOPIC_SEPARATOR, read_entries, read_one, read_state, to_i64};
use super::{mode_row, statements};
use crate::error::Fault;

/// A connection for reading.
#[derive(Debug)]
pub struct Reader {
    pub(super) conn: Connection,
}

/// The topics to wake since a given event, and the latest event. `topics` is `None` if some of the events are gone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notifications {
    pub(crate) csn: Csn,
    pub(crate) topics: Option<Vec<String>>,
}

impl Reader {
    /// Returns whether this process's connections can write. They can't if the disk was full when this one was opened.
    pub(crate) fn can_write(&self) -> Result<bool> {
        let is_read_only = self
            .conn
            .is_readonly("main")
            .map_err(Fault::sqlite("read the database"))?;
        Ok(!is_read_only)
    }

    /// Returns the shared state, or its default value before the first request.
    pub fn state(&self) -> Result<State> {
        read_state(&self.conn)
    }

    /// Returns an encoded record, or `None` if it doesn't exist.
    pub fn record(&self, table: Table, key: &str) -> Result<Option<Vec<u8>>> {
        read_one(&self.conn, &statements::table(table).get, params![key])
    }

    /// Returns a blob, or `None` if it was deleted along with its record.
    pub fn blob(&self, name: &str) -> Result<Option<Vec<u8>>> {
        read_blob(&self.conn, name)
    }

    /// Returns up to `limit` of a table's records, starting after `key`. Keys are never empty.
    pub fn records_after(&self, table: Table, key: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
        self.query_page(&statements::table(table).page, key, limit)
    }

    /// Returns up to `limit` blobs, starting after `name`. Their order is fixed, but it isn't alphabetical.
    pub fn blobs_after(&self, name: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
        self.query_page(statements::BLOB_PAGE, name, limit)
    }

    /// Returns up to `limit` events, starting after the one numbered `after`.
    pub fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        let range = params![to_i64(after.0), to_i64(limit as u64)];
        let encoded: Vec<Vec<u8>> = self.query_column(statements::EVENTS_AFTER, range)?;
        encoded.iter().map(|bytes| decode(bytes, "event")).collect()
    }

    pub(crate) fn records(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        match keys {
            // A single statement is its own transaction.
            [key] => Ok(vec![self.record(table, key)?]),
            _ => self.in_snapshot(|| keys.iter().map(|key| self.record(table, key)).collect()),
        }
    }

    pub(crate) fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.in_snapshot(|| names.iter().map(|name| self.blob(name)).collect())
    }

    pub(crate) fn entries(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        read_entries(&self.conn, range, limit)
    }

    pub(crate) fn count_entries(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        let window = params![range.from, range.to, to_i64(limit as u64), to_i64(skip as u64)];
        Ok(self.query_column::<bool>(statements::ENTRY_SKIP, window)?.len())
    }

    pub(crate) fn mode(&self) -> Result<Option<ModeRow>> {
        mode_row::read(&self.conn)
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.conn
    }

    pub(crate) fn count(&self) -> Result<usize> {
        let mut sum = 0;
        for table in Table::ALL {
            let counts: Vec<i64> = self.query_column(&statements::table(table).count, [])?;
            sum += counts
                .first()
                .and_then(|&count| usize::try_from(count).ok())
                .unwrap_or(0);
        }
        Ok(sum)
    }

    /// Returns the numbers of the first and last stored events, or zeros if there aren't any.
    pub(crate) fn event_bounds(&self) -> Result<(u64, u64)> {
        let number = |n: Option<i64>| n.and_then(|n| u64::try_from(n).ok()).unwrap_or(0);
        let found = self.query(statements::EVENT_BOUNDS, [], |row| {
            Ok((number(row.get(0)?), number(row.get(1)?)))
        })?;
        Ok(found.first().copied().unwrap_or_default())
    }

    pub(crate) fn notifications(&self, after: Csn) -> Result<Notifications> {
        self.in_snapshot(|| {
            let (first, last) = self.event_bounds()?;
            let csn = Csn(last);

            // The log was replaced by a shorter one, or trimmed.
            if last < after.0 || first > after.0 + 1 {
                return Ok(Notifications { csn, topics: None });
            }

            let lists: Vec<String> = self.query_column(statements::WAKES_AFTER, params![to_i64(after.0)])?;
            let topics = lists
                .iter()
                .flat_map(|list| list.split(TOPIC_SEPARATOR))
                .map(str::to_owned);
            Ok(Notifications {
                csn,
                topics: Some(topics.collect()),
            })
        })
    }

    pub(crate) fn dump(&self) -> Result<MemoryRows> {
        self.in_snapshot(|| {
            let mut rows = MemoryRows {
                state: self.state()?,
                ..MemoryRows::default()
            };

            for table in Table::ALL {
                let records = self.records_after(table, "", usize::MAX)?;
                rows.records
                    .extend(records.into_iter().map(|(key, record)| ((table, key), record)));
            }

            rows.entries = self
                .query_column(statements::ENTRY_ALL, [])?
                .into_iter()
                .map(Entry)
                .collect();
            rows.blobs = self.blobs_after("", usize::MAX)?.into_iter().collect();
            rows.events = self.events(Csn(0), usize::MAX)?;
            Ok(rows)
        })
    }

    /// Runs several reads in one snapshot.
    fn in_snapshot<T>(&self, read: impl FnOnce() -> Result<T>) -> Result<T> {
        let _txn = self.begin_snapshot()?;
        read()
    }

    /// Makes reads see one snapshot, until the result is dropped.
    pub(crate) fn begin_snapshot(&self) -> Result<Transaction<'_>> {
        let txn = self.conn.unchecked_transaction();
        Ok(txn.map_err(Fault::sqlite("start a read transaction"))?)
    }

    fn query_page(&self, sql: &str, after: &str, limit: usize) -> Result<Vec<(String, Vec<u8>)>> {
        self.query(sql, params![after, to_i64(limit as u64)], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })
    }

    fn query_column<T: FromSql>(&self, sql: &str, params: impl Params) -> Result<Vec<T>> {
        self.query(sql, params, |row| row.get(0))
    }

    fn query<T>(
        &self,
        sql: &str,
        params: impl Params,
        map_row: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>> {
        let found = self
            .conn
            .prepare_cached(sql)
            .and_then(|mut statement| statement.query_map(params, map_row)?.collect());
        Ok(found.map_err(Fault::sqlite("read the database"))?)
    }
}

/// Returns a blob, in the caller's transaction.
pub(crate) fn read_blob(conn: &Connection, name: &str) -> Result<Option<Vec<u8>>> {
    read_one(conn, statements::BLOB_GET, params![name])
}

//! Implements the row port over a SQLite transaction.

use agentcoord_core::ids::Csn;
use agentcoord_core::machine::rows::Rows;
use agentcoord_core::op::{Blob, encode_compact};
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::{Result, limits};
use rusqlite::{CachedStatement, Connection, OptionalExtension, Params, Statement, params};

use super::statements;
use crate::error::Fault;

/// Old events are trimmed each time this many new ones have been appended.
const TRIM_INTERVAL: u64 = 256;
/// Separates an event's topics. It never appears in a topic.
pub(crate) const TOPIC_SEPARATOR: char = '\n';

/// Rows within a transaction that the caller begins and commits.
///
/// The shared state is read once, and written once by [`SqliteRows::flush`]. That's safe because no other process can
/// change it during a write transaction.
pub(crate) struct SqliteRows<'c> {
    conn: &'c Connection,
    /// The statements that it has used so far. Looking one up in the connection's cache takes a fifth of the time to run
    /// it.
    statements: Vec<(&'static str, CachedStatement<'c>)>,
    state: Option<State>,
    stored: Option<State>,
}

impl<'c> SqliteRows<'c> {
    pub(crate) fn new(conn: &'c Connection) -> Self {
        Self {
            conn,
            statements: Vec::new(),
            state: None,
            stored: None,
        }
    }

    /// Returns the current shared state, for [`SqliteRows::restore`].
    pub(crate) fn save(&self) -> Option<State> {
        self.state.clone()
    }

    pub(crate) fn restore(&mut self, saved: Option<State>) {
        self.state = saved;
    }

    /// Writes the shared state if it has changed. Call this before the commit.
    pub(crate) fn flush(&mut self) -> Result<()> {
        if let Some(state) = &self.state
            && self.state != self.stored
        {
            let encoded = state.encode()?;
            self.execute(statements::STATE_PUT, params![encoded], "write the state")?;
            self.stored.clone_from(&self.state);
        }
        Ok(())
    }

    fn prepare(&mut self, sql: &'static str) -> rusqlite::Result<&mut Statement<'c>> {
        let found = self.statements.iter().position(|(text, _)| std::ptr::eq(*text, sql));
        let position = found.unwrap_or(self.statements.len());
        if found.is_none() {
            self.statements.push((sql, self.conn.prepare_cached(sql)?));
        }
        Ok(&mut self.statements[position].1)
    }

    fn execute(&mut self, sql: &'static str, params: impl Params, action: &'static str) -> Result<()> {
        self.prepare(sql)
            .and_then(|statement| statement.execute(params))
            .map_err(Fault::sqlite(action))?;
        Ok(())
    }

    fn read(&mut self, sql: &'static str, key: &str) -> Result<Option<Vec<u8>>> {
        let found = self
            .prepare(sql)
            .and_then(|statement| query_one(statement, params![key]));
        Ok(found.map_err(Fault::sqlite("read a record"))?)
    }
}

fn query_one(statement: &mut Statement<'_>, params: impl Params) -> rusqlite::Result<Option<Vec<u8>>> {
    statement.query_row(params, |row| row.get(0)).optional()
}

/// Converts a number to SQLite's signed type, saturating if it doesn't fit.
pub(super) fn to_i64(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) fn read_state(conn: &Connection) -> Result<State> {
    match read_one(conn, statements::STATE_GET, params![])? {
        Some(bytes) => State::decode(&bytes, "state"),
        None => Ok(State::default()),
    }
}

pub(crate) fn read_one(conn: &Connection, sql: &str, params: impl Params) -> Result<Option<Vec<u8>>> {
    let found = conn
        .prepare_cached(sql)
        .and_then(|mut statement| query_one(&mut statement, params));
    Ok(found.map_err(Fault::sqlite("read a record"))?)
}

pub(crate) fn read_entries(conn: &Connection, range: &Range, limit: usize) -> Result<Vec<Entry>> {
    let limit = to_i64(limit as u64);
    let found = conn.prepare_cached(statements::ENTRY_SCAN).and_then(|mut statement| {
        let entries = statement.query_map(params![range.from, range.to, limit], |row| row.get(0).map(Entry))?;
        entries.collect::<rusqlite::Result<Vec<_>>>()
    });
    Ok(found.map_err(Fault::sqlite("read the index"))?)
}

/// Deletes a batch of the oldest events, up to and including `last`. Returns how many it deleted.
pub(crate) fn trim_event_batch(conn: &Connection, last: Csn) -> Result<usize> {
    let deleted = conn.execute(statements::EVENT_TRIM_BATCH, params![to_i64(last.0)]);
    Ok(deleted.map_err(Fault::sqlite("trim the events"))?)
}

impl Rows for SqliteRows<'_> {
    fn state(&mut self) -> Result<State> {
        if let Some(state) = &self.state {
            return Ok(state.clone());
        }

        let state = read_state(self.conn)?;
        self.stored = Some(state.clone());
        self.state = Some(state.clone());
        Ok(state)
    }

    fn set_state(&mut self, state: &State) -> Result<()> {
        self.state = Some(state.clone());
        Ok(())
    }

    fn get(&mut self, table: Table, key: &str) -> Result<Option<Vec<u8>>> {
        self.read(&statements::table(table).get, key)
    }

    fn put(&mut self, table: Table, key: &str, record: &[u8]) -> Result<()> {
        self.execute(&statements::table(table).put, params![key, record], "write a record")
    }

    fn delete(&mut self, table: Table, key: &str) -> Result<()> {
        self.execute(&statements::table(table).delete, params![key], "delete a record")
    }

    fn scan(&mut self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        read_entries(self.conn, range, limit)
    }

    fn enter(&mut self, entry: &Entry) -> Result<()> {
        self.execute(statements::ENTRY_PUT, params![entry.0], "write the index")
    }

    fn remove(&mut self, entry: &Entry) -> Result<()> {
        self.execute(statements::ENTRY_DELETE, params![entry.0], "write the index")
    }

    fn blob(&mut self, name: &str) -> Result<Option<Vec<u8>>> {
        self.read(statements::BLOB_GET, name)
    }

    fn put_blob(&mut self, blob: &Blob) -> Result<()> {
        self.execute(statements::BLOB_PUT, params![blob.name, blob.bytes], "write a blob")
    }

    fn delete_blob(&mut self, name: &str) -> Result<()> {
        self.execute(statements::BLOB_DELETE, params![name], "delete a blob")
    }

    fn append(&mut self, event: &Event) -> Result<()> {
        let wakes = (!event.wakes.is_empty()).then(|| event.wakes.join(&TOPIC_SEPARATOR.to_string()));
        let csn = to_i64(event.csn.0);
        let encoded = encode_compact(event)?;
        self.execute(statements::EVENT_PUT, params![csn, wakes, encoded], "append an event")?;

        if event.csn.0.is_multiple_of(TRIM_INTERVAL) && event.csn.0 > limits::EVENT_WINDOW {
            let last = i64::try_from(event.csn.0 - limits::EVENT_WINDOW).unwrap_or(0);
            self.execute(statements::EVENT_TRIM, params![last], "trim the events")?;
        }
        Ok(())
    }
}

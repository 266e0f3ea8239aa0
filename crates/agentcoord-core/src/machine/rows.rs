//! The storage interface: everything that the rules need from a backend.

use crate::error::Result;
use crate::op::Blob;
use crate::record::{Event, State};
use crate::table::{Entry, Range, Table};

/// Access to rows within one of the database's own transactions. Writes aren't visible to others until the caller
/// commits.
pub trait Rows {
    /// Reads the shared state, or returns the default if there isn't one yet.
    fn state(&mut self) -> Result<State>;
    /// Writes the shared state.
    fn set_state(&mut self, state: &State) -> Result<()>;
    /// Reads a record exactly as it was written. Returns `None` if it doesn't exist.
    fn get(&mut self, table: Table, key: &str) -> Result<Option<Vec<u8>>>;
    /// Writes a record.
    fn put(&mut self, table: Table, key: &str, record: &[u8]) -> Result<()>;
    /// Deletes a record, if it exists.
    fn delete(&mut self, table: Table, key: &str) -> Result<()>;
    /// Reads up to `limit` index entries, in byte order.
    fn scan(&mut self, range: &Range, limit: usize) -> Result<Vec<Entry>>;
    /// Adds an index entry, which must not exist yet.
    fn enter(&mut self, entry: &Entry) -> Result<()>;
    /// Removes an index entry, which must exist.
    fn remove(&mut self, entry: &Entry) -> Result<()>;
    /// Reads a blob. Returns `None` if it doesn't exist.
    fn blob(&mut self, name: &str) -> Result<Option<Vec<u8>>>;
    /// Stores a blob, in place of any that has its name.
    fn put_blob(&mut self, blob: &Blob) -> Result<()>;
    /// Deletes a blob, if it exists.
    fn delete_blob(&mut self, name: &str) -> Result<()>;
    /// Appends an event, and occasionally trims the oldest ones.
    fn append(&mut self, event: &Event) -> Result<()>;
}

//! Storage in a SQLite file that many processes share.
//!
//! [`database`] manages the file, its connections and the write lock. [`commit`] runs requests, on either the
//! [`writer`] thread or the caller's, by opening a SQLite transaction and running core's rules on [`rows`]. [`reads`]
//! and [`snapshot`] copy data out, and [`copies`] backs up data before it's replaced. [`mode_row`] stores which backend
//! is active, and [`statements`] contains all the SQL.

pub(crate) mod commit;
pub(crate) mod connection;
pub(crate) mod copies;
pub(crate) mod database;
pub(crate) mod earlier;
mod log_flusher;
mod log_size;
pub(crate) mod mode_row;
pub(crate) mod pages;
pub(crate) mod reads;
pub(crate) mod rows;
pub(crate) mod schema;
pub(crate) mod snapshot;
pub(crate) mod statements;
pub(crate) mod writer;

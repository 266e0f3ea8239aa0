//! Writes a busy log to disk while commits continue.
//!
//! A checkpoint starts by syncing the log, and holds up all commits meanwhile. This leaves it little to sync.
//! Nothing relies on it for durability, so failures are left for the checkpoint to find.

use std::thread::{Builder, JoinHandle};

use super::database::Database;
use crate::open;

/// How many pages the log grows by between two flushes.
const FLUSH_PAGES: i32 = 280;

#[derive(Debug, Default)]
pub(super) struct LogFlusher {
    /// The log's length when the last flush started.
    flushed_pages: i32,
    flush: Option<JoinHandle<()>>,
}

impl LogFlusher {
    /// Starts a flush if the log has grown enough, unless the last one is still running.
    pub(super) fn keep_up(&mut self, database: &Database) {
        let pages = database.log_pages();
        // The log starts over after a checkpoint.
        self.flushed_pages = self.flushed_pages.min(pages);

        if pages - self.flushed_pages >= FLUSH_PAGES && self.flush.as_ref().is_none_or(JoinHandle::is_finished) {
            // SQLite has no locks on this file, so closing it can't release any.
            let path = database.log_path().to_owned();
            let flush = move || {
                if let Ok(Some(log)) = open::existing_writable_file(&path) {
                    drop(log.sync_data());
                }
            };
            self.flush = Builder::new().name("agentcoord-flush".into()).spawn(flush).ok();
            self.flushed_pages = pages;
        }
    }
}

//! The SQLite backend. Transactions go through the writer, and reads run on the calling thread.

use std::sync::{Arc, OnceLock};

use agentcoord_core::engine::{Engine, EngineKind};
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::memory::MemoryRows;
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::{Answer, Call};
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::{Clock, Reading};
use agentcoord_core::{Error, Result};
use async_trait::async_trait;
use serde::de::IgnoredAny;

use crate::error::add_disk_hint;
use crate::ipc::signals::Signals;
use crate::namespace::Namespace;
use crate::sqlite::commit::Committer;
use crate::sqlite::connection::Durability;
use crate::sqlite::reads::Reader;
use crate::sqlite::writer::Writer;
use crate::syncer::Syncer;

/// The SQLite backend for one namespace and one epoch.
#[derive(Debug)]
pub struct FsEngine {
    namespace: Namespace,
    epoch: Epoch,
    clock: Arc<dyn Clock>,
    syncer: Option<Syncer>,
    /// Opened by the first transaction, since a read-only command doesn't need a writer.
    writer: OnceLock<Writer>,
}

impl FsEngine {
    /// Creates the backend for an epoch that the caller has read from the mode. A transaction fails with `Fenced` if it
    /// belongs to another epoch, or if SQLite isn't the active backend.
    #[must_use]
    pub fn new(namespace: &Namespace, epoch: Epoch, clock: Arc<dyn Clock>, durability: Durability) -> Self {
        Self {
            namespace: namespace.clone(),
            epoch,
            clock,
            syncer: Syncer::new(namespace, epoch, ModeEngine::Sqlite, durability),
            writer: OnceLock::new(),
        }
    }

    /// Returns a consistent snapshot of everything in the database.
    pub fn dump(&self) -> Result<MemoryRows> {
        self.read(Reader::dump)
    }

    /// Reads on the calling thread. A read never waits for another process, only for this process's quick commits.
    fn read<T>(&self, read: impl FnOnce(&Reader) -> Result<T>) -> Result<T> {
        self.namespace.database().check_not_replaced()?;
        read(&*self.namespace.database().reader()?)
    }

    fn writer(&self) -> Result<&Writer> {
        if let Some(writer) = self.writer.get() {
            return Ok(writer);
        }

        let database = Arc::clone(self.namespace.database());
        database.restore_log()?;

        let clock = Arc::clone(&self.clock);
        let signals = Signals::open(self.namespace.files(), database.file_id())?;
        let writer = Writer::new(Committer::new(database, clock), signals);

        // If another thread has opened a writer in the meantime, ours is dropped before it has committed anything.
        Ok(self.writer.get_or_init(|| writer))
    }

    /// Waits until the changes that a response depends on are on the disk.
    async fn sync_response(&self, response: &[u8]) -> Result<()> {
        match (&self.syncer, Answer::<IgnoredAny>::read(response, "response")?) {
            (Some(syncer), (Answer::Done { csn, .. }, _)) => syncer.wait_for(csn).await,
            // A refusal doesn't say which change it's based on.
            _ => self.wait_for_disk().await,
        }
    }
}

#[async_trait]
impl Engine for FsEngine {
    fn kind(&self) -> EngineKind {
        EngineKind::Sqlite
    }

    fn epoch(&self) -> Epoch {
        self.epoch
    }

    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        let request = call.request;
        let needs_sync = self.syncer.is_some() && Syncer::is_needed_for(&call);

        let response = match self.writer() {
            Ok(writer) => writer.submit(call).await,
            Err(error) => Err(error),
        };
        let response = response.map_err(add_disk_hint(self.namespace.directory()))?;

        if needs_sync && let Err(error) = self.sync_response(&response).await {
            let source = Some(error.into());
            return Err(Error::OutcomeUnknown { request, source });
        }
        Ok(response)
    }

    async fn wait_for_disk(&self) -> Result<()> {
        match &self.syncer {
            // Syncing a file takes the right to write to it.
            Some(syncer) if self.read(Reader::can_write)? => {
                let last = self.namespace.csn()?;
                syncer.wait_for(last).await
            }
            _ => Ok(()),
        }
    }

    fn is_on_disk(&self, csn: Csn) -> bool {
        self.syncer.as_ref().is_some_and(|syncer| syncer.has_synced(csn))
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.read(|reader| reader.records(table, keys))
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.read(|reader| reader.blobs(names))
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.read(|reader| reader.entries(range, limit))
    }

    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        self.read(|reader| reader.count_entries(range, skip, limit))
    }

    async fn state(&self) -> Result<(State, Reading)> {
        let state = self.read(Reader::state)?;
        Ok((state, self.clock.read()))
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.read(|reader| reader.events(after, limit))
    }
}

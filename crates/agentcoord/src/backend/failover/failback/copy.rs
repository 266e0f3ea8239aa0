//! Copies the entire state from SQLite to a new generation in Redis, while agents keep writing to SQLite.

use std::collections::BTreeSet;

use agentcoord_core::ids::Csn;
use agentcoord_core::record::Event;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result, boxed, failpoint};
use agentcoord_fs::Reader;
use agentcoord_redis::{Change, FailbackWriter, new_generation};

use crate::backend::host::Host;

/// The number of records or events per page.
const PAGE_SIZE: usize = 500;
/// Texts are longer, so their pages are smaller.
const TEXT_PAGE_SIZE: usize = 16;

pub(super) struct StateCopy {
    sqlite: Reader,
    pub(super) writer: FailbackWriter,
    pub(super) generation: u64,
    /// The last change that the copy contains.
    csn: Csn,
    /// How many past events are copied along with the state.
    past_events: u64,
    pub(super) records: usize,
    /// Whether the copy was completed, which happens while neither backend is active.
    pub(super) is_complete: bool,
    /// Records that changed while the pages were being copied.
    changed: BTreeSet<(Table, String)>,
    /// Texts that were written or deleted during that time.
    texts: BTreeSet<String>,
}

impl StateCopy {
    pub(super) async fn begin(host: &Host, past_events: u64) -> Result<Self> {
        let url = host.url()?;
        let generation = new_generation();
        let writer = FailbackWriter::begin(&url, host.namespace().name(), generation, host.copy_deadlines()).await?;

        let sqlite = host.namespace().open_reader()?;
        // Read this before the first page, so that the events after it cover every change a page might miss.
        let csn = sqlite.state()?.csn;

        Ok(Self {
            sqlite,
            writer,
            generation,
            csn,
            past_events,
            records: 0,
            is_complete: false,
            changed: BTreeSet::new(),
            texts: BTreeSet::new(),
        })
    }

    /// Deletes an unfinished copy, so that it doesn't fill Redis.
    pub(super) async fn discard(self) {
        if let Err(error) = self.writer.discard().await {
            tracing::debug!(%error, "could not delete an unfinished copy from Redis");
        }
    }

    /// Copies everything, page by page. Later pages may be newer than earlier ones, and the events make up the
    /// difference.
    pub(super) async fn copy_all(&mut self) -> Result<()> {
        self.copy_recent_events().await?;
        for table in Table::ALL.into_iter().filter(|table| *table != Table::Pulse) {
            self.copy_table(table).await?;
        }
        self.copy_texts().await?;
        self.copy_changed_records().await
    }

    /// Copies the end of the log, so that its followers can resume where they left off.
    async fn copy_recent_events(&mut self) -> Result<()> {
        let mut after = Csn(self.csn.0.saturating_sub(self.past_events));

        loop {
            let mut events = self.sqlite.events(after, PAGE_SIZE)?;
            events.retain(|event| event.csn <= self.csn);

            let Some(last) = events.last() else { return Ok(()) };
            after = last.csn;
            self.writer.append_events(&events).await?;
        }
    }

    async fn copy_texts(&mut self) -> Result<()> {
        let mut after = String::new();

        loop {
            let page = self.sqlite.blobs_after(&after, TEXT_PAGE_SIZE)?;
            self.writer.write_blobs(&page).await?;

            match page.last() {
                Some((name, _)) if page.len() == TEXT_PAGE_SIZE => after.clone_from(name),
                _ => return Ok(()),
            }
            self.track_changes().await?;
        }
    }

    /// Records what has changed so far, before it drops out of the log. These changes are copied after the last page.
    async fn track_changes(&mut self) -> Result<()> {
        loop {
            let events = self.next_events()?;
            self.writer.append_events(&events).await?;

            for image in events.iter().flat_map(|event| &event.images) {
                self.changed.insert((image.table, image.key.clone()));
            }
            self.track_texts(&events);

            self.csn = events.last().map_or(self.csn, |event| event.csn);
            if events.len() < PAGE_SIZE {
                return Ok(());
            }
        }
    }

    /// Copies the current state of the changed records. Later changes are copied with their events.
    async fn copy_changed_records(&mut self) -> Result<()> {
        let changed: Vec<(Table, String)> = std::mem::take(&mut self.changed).into_iter().collect();

        for keys in changed.chunks(PAGE_SIZE) {
            let read = |(table, key): &(Table, String)| Ok((*table, key.clone(), self.sqlite.record(*table, key)?));
            let changes: Vec<Change> = keys.iter().map(read).collect::<Result<_>>()?;
            self.writer.write_changes(&changes).await?;
        }
        self.copy_changed_texts().await
    }

    fn track_texts(&mut self, events: &[Event]) {
        let names = events.iter().flat_map(|event| event.texts.iter().chain(&event.gone));
        self.texts.extend(names.cloned());
    }

    /// Copies the changed texts as they currently are in SQLite. The events alone aren't enough, because a text can be
    /// deleted and then written again under the same name.
    async fn copy_changed_texts(&mut self) -> Result<()> {
        let mut deleted = Vec::new();

        for name in std::mem::take(&mut self.texts) {
            match self.sqlite.blob(&name)? {
                Some(bytes) => self.writer.write_blobs(&[(name, bytes)]).await?,
                None => deleted.push(name),
            }
        }
        self.writer.delete_blobs(&deleted).await
    }

    /// Reads a page of events. Fails if the log has a gap.
    fn next_events(&self) -> Result<Vec<Event>> {
        let events = self.sqlite.events(self.csn, PAGE_SIZE)?;
        if events.first().is_some_and(|first| first.csn.0 != self.csn.0 + 1) {
            return Err(Error::unavailable(
                "the event log no longer has all the changes made since the copy began",
            ));
        }
        Ok(events)
    }

    /// Copies the changes from one page of events. Returns the number of events.
    #[boxed]
    pub(super) async fn catch_up(&mut self) -> Result<usize> {
        let events = self.next_events()?;
        let Some(last) = events.last().map(|event| event.csn) else {
            return Ok(0);
        };

        let changes: Vec<Change> = events
            .iter()
            .flat_map(|event| &event.images)
            .map(|image| {
                let record = (!image.record.is_empty()).then(|| image.record.clone());
                (image.table, image.key.clone(), record)
            })
            .collect();
        self.writer.write_changes(&changes).await?;

        self.track_texts(&events);
        self.copy_changed_texts().await?;

        self.writer.append_events(&events).await?;
        self.csn = last;
        Ok(events.len())
    }

    /// Copies the last changes while neither backend is active. Afterwards, Redis is complete but still closed.
    pub(super) async fn finish(&mut self) -> Result<()> {
        while self.catch_up().await? > 0 {}

        // Heartbeats don't produce events, so they're copied last.
        self.copy_table(Table::Pulse).await?;

        let state = self.sqlite.state()?;
        if state.csn != self.csn {
            return Err(Error::unavailable(
                "the SQLite database changed after it was closed for the switch",
            ));
        }
        self.writer.write_state(&state.encode()?).await?;

        failpoint::reached("failback/written");
        self.is_complete = true;
        Ok(())
    }

    /// Copies all records of a table, page by page.
    #[boxed]
    async fn copy_table(&mut self, table: Table) -> Result<()> {
        let mut after = String::new();

        loop {
            let page = self.sqlite.records_after(table, &after, PAGE_SIZE)?;
            self.writer.write_records(table, &page).await?;

            // Heartbeats don't count as records. They're copied once SQLite is closed and they can't change.
            if table != Table::Pulse {
                self.records += page.len();
                self.track_changes().await?;
            }

            match page.last() {
                Some((key, _)) if page.len() == PAGE_SIZE => after.clone_from(key),
                _ => return Ok(()),
            }
        }
    }
}

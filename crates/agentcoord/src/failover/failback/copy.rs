//! Copies the entire state from SQLite to a new generation in Redis, while agents keep writing to SQLite.

use std::collections::BTreeSet;

use agentcoord_core::ids::Csn;
use agentcoord_core::op::encode_compact;
use agentcoord_core::record::Event;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, Result, boxed, failpoint};
use agentcoord_fs::Reader;
use agentcoord_redis::{Change, FailbackWriter, new_generation};

use crate::host::Host;

/// The number of records or events per page. Texts are longer, so their pages are smaller.
const PAGE: usize = 500;
const TEXTS: usize = 16;
/// How many past events are copied along with the state.
const LOG: u64 = 5_000;

pub(super) struct StateCopy {
    files: Reader,
    pub(super) writer: FailbackWriter,
    pub(super) generation: u64,
    /// The last change that the copy contains.
    csn: Csn,
    pub(super) records: usize,
    /// Whether the copy was completed, which happens while neither backend is active.
    pub(super) is_whole: bool,
    /// Records that changed while the pages were being copied.
    changed: BTreeSet<(Table, String)>,
    /// Texts that were written or deleted during that time.
    texts: BTreeSet<String>,
}

impl StateCopy {
    pub(super) async fn begin(host: &Host) -> Result<Self> {
        let (url, name, generation) = (host.url()?, host.namespace().name(), new_generation());
        let writer = FailbackWriter::begin(&url, name, generation, host.deadlines_of_pages()).await?;
        let files = host.namespace().open_reader()?;
        // Read this before the first page, so that the events after it cover every change a page might miss.
        let csn = files.state()?.csn;
        let (changed, texts) = (BTreeSet::new(), BTreeSet::new());
        Ok(Self {
            files,
            writer,
            generation,
            csn,
            records: 0,
            is_whole: false,
            changed,
            texts,
        })
    }

    /// Deletes an unfinished copy, so that it does not fill Redis.
    pub(super) async fn undo(self) {
        if let Err(error) = self.writer.forget().await {
            tracing::debug!(%error, "could not delete an unfinished copy from Redis");
        }
    }

    /// Copies everything, page by page. Later pages may be newer than earlier ones, and the events make up the
    /// difference.
    pub(super) async fn everything(&mut self) -> Result<()> {
        // Copy recent events too, so that followers of the log can resume where they left off.
        let mut read = Csn(self.csn.0.saturating_sub(LOG));
        loop {
            let events = self.files.events(read, PAGE)?;
            let events: Vec<Event> = events.into_iter().filter(|event| event.csn <= self.csn).collect();
            let Some(last) = events.last() else { break };
            read = last.csn;
            self.writer.log(&events).await?;
        }
        for table in Table::ALL.into_iter().filter(|table| *table != Table::Pulse) {
            self.table(table).await?;
        }
        let mut after = String::new();
        loop {
            let page = self.files.blobs_after(&after, TEXTS)?;
            self.writer.blobs(&page).await?;
            match page.last() {
                Some((name, _)) if page.len() == TEXTS => after.clone_from(name),
                _ => break,
            }
            self.note_changes().await?;
        }
        self.carry_changed().await
    }

    /// Records what has changed so far, before it drops out of the log. These changes are copied after the last page.
    async fn note_changes(&mut self) -> Result<()> {
        loop {
            let events = self.next_events()?;
            self.writer.log(&events).await?;
            for event in &events {
                self.changed
                    .extend(event.images.iter().map(|image| (image.table, image.key.clone())));
            }
            self.note_texts(&events);
            self.csn = events.last().map_or(self.csn, |event| event.csn);
            if events.len() < PAGE {
                return Ok(());
            }
        }
    }

    /// Copies the current state of the changed records. Later changes are copied with their events.
    async fn carry_changed(&mut self) -> Result<()> {
        let changed: Vec<(Table, String)> = std::mem::take(&mut self.changed).into_iter().collect();
        for keys in changed.chunks(PAGE) {
            let now = |(table, key): &(Table, String)| Ok((*table, key.clone(), self.files.record(*table, key)?));
            let changes: Vec<Change> = keys.iter().map(now).collect::<Result<_>>()?;
            self.writer.changes(&changes).await?;
        }
        self.carry_texts().await
    }

    fn note_texts(&mut self, events: &[Event]) {
        self.texts.extend(
            events
                .iter()
                .flat_map(|event| event.texts.iter().chain(&event.gone))
                .cloned(),
        );
    }

    /// Copies the changed texts as they currently are in SQLite. The events alone aren't enough, because a text can be
    /// deleted and then written again under the same name.
    async fn carry_texts(&mut self) -> Result<()> {
        let mut gone = Vec::new();
        for name in std::mem::take(&mut self.texts) {
            match self.files.blob(&name)? {
                Some(bytes) => self.writer.blobs(&[(name, bytes)]).await?,
                None => gone.push(name),
            }
        }
        self.writer.forget_blobs(&gone).await
    }

    /// Reads a page of events. Fails if the log has a gap.
    fn next_events(&self) -> Result<Vec<Event>> {
        let events = self.files.events(self.csn, PAGE)?;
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
        self.writer.changes(&changes).await?;
        self.note_texts(&events);
        self.carry_texts().await?;
        self.writer.log(&events).await?;
        self.csn = last;
        Ok(events.len())
    }

    /// Copies the last changes while neither backend is active. Afterwards, Redis is complete but still closed.
    pub(super) async fn rest(&mut self) -> Result<()> {
        while self.catch_up().await? > 0 {}
        // Heartbeats don't produce events, so they're copied last.
        self.table(Table::Pulse).await?;
        let state = self.files.state()?;
        if state.csn != self.csn {
            return Err(Error::unavailable(
                "the SQLite database changed after it was closed for the switch",
            ));
        }
        self.writer.state(&encode_compact(&state)?).await?;
        failpoint::reached("failback/written");
        self.is_whole = true;
        Ok(())
    }

    /// Copies all records of a table, page by page.
    #[boxed]
    async fn table(&mut self, table: Table) -> Result<()> {
        let mut after = String::new();
        loop {
            let page = self.files.records_after(table, &after, PAGE)?;
            self.writer.records(table, &page).await?;
            // Heartbeats don't count as records. They're copied once SQLite is closed and they can't change.
            if table != Table::Pulse {
                self.records += page.len();
                self.note_changes().await?;
            }
            match page.last() {
                Some((key, _)) if page.len() == PAGE => after.clone_from(key),
                _ => return Ok(()),
            }
        }
    }
}

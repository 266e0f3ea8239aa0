//! Reads and writes pages on whichever backend is active.

use std::time::Instant;

use agentcoord_core::stream::{NewPage, PageId, PageRange};
use agentcoord_core::{Result, boxed};
use agentcoord_redis::is_out_of_memory;

use crate::backend::connection::Connection;
use crate::backend::connection::stream_pages::page::Page;
use crate::backend::engine::pages::PageStore;
use crate::backend::engine::room::Occasion;

const PAGES_PER_READ: usize = 256;

impl Connection {
    /// Tries once to append pages, or twice if Redis has to make room for them first.
    #[boxed]
    pub(super) async fn append_pages(&self, pages: Vec<NewPage>) -> Result<()> {
        match self.try_with_pages(|store| store.append(pages.clone())).await {
            Err(error) if is_out_of_memory(&error) => {
                self.opened().await?.make_room(self.host(), Occasion::Refusal).await;
                self.try_with_pages(|store| store.append(pages)).await
            }
            outcome => outcome,
        }
    }

    /// Reads a stream's pages, from `first` to the end.
    #[boxed]
    pub(super) async fn read_pages_from(&self, task: &str, mut first: PageId) -> Result<Vec<Page>> {
        let mut pages = Vec::new();
        loop {
            let batch = self.read_pages(task, PageRange::From(first, PAGES_PER_READ)).await?;
            let last_of_full_batch = batch.get(PAGES_PER_READ - 1).map(|page| page.id);
            pages.extend(batch);

            match last_of_full_batch {
                Some(last) => first = next_id(last),
                None => return Ok(pages),
            }
        }
    }

    pub(super) async fn read_last_page(&self, task: &str) -> Result<Option<Page>> {
        Ok(self.read_pages(task, PageRange::Last).await?.pop())
    }

    #[boxed]
    async fn read_pages(&self, task: &str, range: PageRange) -> Result<Vec<Page>> {
        let mut retries = self.retry_limit();
        loop {
            match self.try_with_pages(|store| store.read(task, range)).await {
                Ok(stored) => return stored.iter().map(Page::decode).collect(),
                Err(error) => retries.wait_or_fail(error).await?,
            }
        }
    }

    async fn try_with_pages<T, F: Future<Output = Result<T>>>(&self, call: impl FnOnce(PageStore) -> F) -> Result<T> {
        let started = Instant::now();
        let opened = self.opened().await?;
        let result = call(opened.pages.clone()).await;

        match &result {
            Ok(_) => self.inner.link.progress.record_reply(&opened),
            // A stream makes do with a gap, so it's no reason for a failover.
            Err(error) if is_out_of_memory(error) => {}
            Err(error) => self.report_failure(&opened, error, started).await,
        }
        result
    }
}

/// Returns the lowest ID that a page after this one can have.
pub(super) fn next_id(id: PageId) -> PageId {
    PageId {
        number: id.number + 1,
        ..id
    }
}

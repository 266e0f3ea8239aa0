//! How far a reader has come, and which chunks the pages after that make.

use agentcoord_core::stream::PageId;
use agentcoord_core::{Error, Result};

use super::chunk::{Chunk, ChunkKind};
use super::page::{Entry, LOST, Page, START};

/// A place in a stream. As text, it's a chunk's cursor.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    pub(crate) page: PageId,
    /// How many of that page's entries have been read.
    entries: usize,
    /// Whether the page may have further entries.
    pub(crate) is_inside_page: bool,
}

impl Position {
    /// An empty cursor is the start, since that's what a browser's `lastEventId` is at first.
    pub(crate) fn parse(cursor: &str) -> Result<Self> {
        if cursor.is_empty() {
            return Ok(Self::default());
        }

        // Both backends can store any number that fits in an `i64`.
        let parse = |part: &str| part.parse::<i64>().ok().map(i64::unsigned_abs);
        let numbers: Option<Vec<u64>> = cursor.split('-').map(parse).collect();
        let Some(&[token, number, entries]) = numbers.as_deref() else {
            return Err(Error::invalid("after", cursor, "the cursor of a chunk"));
        };

        let page = PageId { token, number };
        Ok(Self {
            page,
            entries: usize::try_from(entries).unwrap_or(usize::MAX),
            is_inside_page: page != START && page != LOST,
        })
    }

    /// Returns whether reading can continue with this page, which is `None` if there are no more.
    pub(crate) fn leads_to(&self, next: Option<&Page>) -> bool {
        if self.is_inside_page {
            return next.is_some_and(|page| page.id == self.page);
        }
        self.page == START || next.is_none_or(|page| page.previous() == self.page)
    }

    /// Moves past some pages, and returns their chunks, apart from those that a later one discards.
    pub(crate) fn advance(&mut self, pages: &[Page]) -> Vec<Chunk> {
        let has_nothing_to_discard = self.page == START;
        let mut chunks = Vec::new();
        for page in pages {
            self.read_page(page, &mut chunks);
        }

        if has_nothing_to_discard {
            chunks.retain(|chunk| chunk.kind != ChunkKind::Reset);
        }
        chunks
    }

    fn read_page(&mut self, page: &Page, chunks: &mut Vec<Chunk>) {
        if page.id != self.page {
            self.cross_to(page, chunks);
        }
        self.is_inside_page = false;

        for (step, entry) in page.named_entries().skip(self.entries) {
            self.entries += 1;
            let (kind, json) = match entry {
                Entry::Value(json) => (ChunkKind::Value, Some(json.clone())),
                Entry::Reset => (ChunkKind::Reset, None),
                Entry::Gap => (ChunkKind::Gap, None),
            };
            if kind == ChunkKind::Reset {
                chunks.retain(|chunk| chunk.step.as_ref() != Some(step));
            }
            chunks.push(Chunk {
                json,
                ..self.chunk(kind, Some(step))
            });
        }
    }

    /// Moves to the start of a page, and reports it if that doesn't follow on from here.
    fn cross_to(&mut self, page: &Page, chunks: &mut Vec<Chunk>) {
        match page.previous() {
            previous if previous == self.page => {}
            // The task has been restarted.
            START => *chunks = vec![self.chunk(ChunkKind::Reset, None)],
            _ => {
                chunks.push(self.chunk(ChunkKind::Gap, None));
                // These may go on to emit more, which mustn't pass for their whole text.
                let inherited = page.steps[..page.inherited].iter();
                chunks.extend(inherited.map(|step| self.chunk(ChunkKind::Gap, Some(step))));
            }
        }
        self.page = page.id;
        self.entries = 0;
    }

    /// Goes back to the start, and moves past the pages that the backend has now.
    pub(crate) fn start_over(&mut self, pages: &[Page]) -> Vec<Chunk> {
        *self = Self::default();
        let mut chunks = vec![self.chunk(ChunkKind::Reset, None)];
        if pages.is_empty() {
            chunks.push(self.skip_lost_pages());
        }
        chunks.extend(self.advance(pages));
        chunks
    }

    /// Moves past a stream whose pages are all gone.
    pub(crate) fn skip_lost_pages(&mut self) -> Chunk {
        self.page = LOST;
        self.chunk(ChunkKind::Gap, None)
    }

    fn chunk(&self, kind: ChunkKind, step: Option<&String>) -> Chunk {
        Chunk {
            cursor: format!("{}-{}-{}", self.page.token, self.page.number, self.entries),
            kind,
            step: step.cloned(),
            json: None,
        }
    }
}

//! The board, for any backend.

use async_trait::async_trait;

use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::board::{Board, Hit, Inbox, Message, Search, Thread, ThreadFilter, ThreadStatus};
use crate::error::{Error, Noun, Result};
use crate::ids::IdPrefix;
use crate::op::Blob;
use crate::page::{Page, decode_cursor, encode_cursor};
use crate::record::{MessageRecord, ThreadRecord};
use crate::table::{Entry, Range};
use crate::{boxed, limits};

/// The states that are listed unless the filter names others.
const DEFAULT_STATUSES: &[ThreadStatus] = &[ThreadStatus::Active, ThreadStatus::Waiting];

impl ThreadFilter {
    /// Returns the states that are left to list, starting with the one in which the previous page ended.
    fn remaining_statuses(&self, resume: Option<&Entry>) -> Result<&[ThreadStatus]> {
        let statuses = if self.statuses.is_empty() {
            DEFAULT_STATUSES
        } else {
            &self.statuses[..]
        };
        let Some(entry) = resume else {
            return Ok(statuses);
        };

        let Some(start) = statuses.iter().position(|status| self.range(*status).contains(entry)) else {
            let given = self.cursor.as_deref().unwrap_or_default();
            return Err(Error::invalid(
                "cursor",
                given,
                "a cursor from a listing with the same filter",
            ));
        };
        Ok(&statuses[start..])
    }

    /// Returns the ordered range of threads in one state that could match the filter.
    fn range(&self, status: ThreadStatus) -> Range {
        match &self.tag {
            Some(tag) => Range::under(&["tagged", tag, status.word()]),
            None => Range::under(&["thread", status.word()]),
        }
    }

    /// Returns whether each thread in that range has to be checked individually.
    fn needs_record_check(&self) -> bool {
        self.link.is_some() || self.posted_by.is_some()
    }

    fn matches(&self, thread: &Thread) -> bool {
        let matches_link = self.link.is_none() || self.link == thread.link;
        let matches_author = self.posted_by.as_ref().is_none_or(|author| *author == thread.posted_by);
        matches_link && matches_author
    }
}

/// A page of threads that's being filled, one state at a time.
struct Listing<'a> {
    filter: &'a ThreadFilter,
    items: Vec<Thread>,
    /// How many threads have been examined, whether or not they matched.
    scanned: usize,
}

impl Listing<'_> {
    /// Adds the matching threads in a range. If the page ends there, returns the cursor for the next one.
    async fn add_threads(&mut self, store: &Store, mut range: Range) -> Result<Option<String>> {
        loop {
            let batch_size = self.next_batch_size();
            let entries = store.engine.scan(&range, batch_size).await?;
            let keys = record_keys(&entries);
            let records = store.get_all::<ThreadRecord>(&keys).await?;

            for ((entry, key), record) in entries.iter().zip(keys).zip(records) {
                let thread = record.map(|record| Thread { key, record });
                if let Some(thread) = thread
                    && self.filter.matches(&thread)
                {
                    self.items.push(thread);
                }

                self.scanned += 1;
                if self.is_finished() {
                    return Ok(Some(encode_cursor(entry)));
                }
            }

            match entries.last() {
                Some(last) if entries.len() == batch_size => range = range.after(last),
                _ => return Ok(None),
            }
        }
    }

    fn next_batch_size(&self) -> usize {
        if self.filter.needs_record_check() {
            return FETCH_PAGE_SIZE;
        }
        // Every thread matches, so only read as many as fit on the page.
        (self.filter.limit - self.items.len()).min(FETCH_PAGE_SIZE)
    }

    fn is_finished(&self) -> bool {
        // Without the second limit, a filter that rarely matches would make one call read the whole board.
        self.items.len() >= self.filter.limit || self.scanned >= limits::THREADS_PER_LOOK
    }
}

#[doc(hidden)]
impl Store {
    /// Returns whether a message that was read from this thread is still there.
    pub async fn has_message(&self, thread: &str, message: &Message) -> Result<bool> {
        let keys = [MessageRecord::key(thread, message.number)];
        let records = self.get_all::<MessageRecord>(&keys).await?;
        Ok(records.into_iter().flatten().any(|record| record.id == message.id))
    }

    /// Reads messages by thread key and number, in the order given, skipping any that are missing. Each is returned
    /// with its thread's key.
    #[boxed]
    pub(super) async fn read_messages(&self, keys: &[(String, u64)]) -> Result<Vec<(String, Message)>> {
        let message_keys: Vec<String> = keys
            .iter()
            .map(|(thread, number)| MessageRecord::key(thread, *number))
            .collect();
        let records = self.get_all::<MessageRecord>(&message_keys).await?;
        let found: Vec<_> = keys
            .iter()
            .zip(records)
            .filter_map(|(key, record)| Some((key, record?)))
            .collect();

        let mut messages = Vec::with_capacity(found.len());
        for page in found.chunks(FETCH_PAGE_SIZE) {
            let names: Vec<String> = page
                .iter()
                .map(|(_, record)| Blob::name("message", &record.id, "text"))
                .collect();
            let blobs = self.engine.blobs(&names).await?;

            for (((thread, number), record), blob) in page.iter().zip(blobs) {
                let content = String::from_utf8(blob.unwrap_or_default())
                    .map_err(|error| Error::corrupt(format!("message {}", record.id), error))?;
                let message = Message {
                    id: record.id.clone(),
                    number: *number,
                    seq: record.seq.unwrap_or(0),
                    author: record.author.clone(),
                    to: record.to.clone().unwrap_or_default(),
                    content,
                    posted_at: record.posted_at,
                };
                messages.push((thread.clone(), message));
            }
        }
        Ok(messages)
    }
}

#[async_trait]
impl Board for Store {
    async fn list(&self, filter: &ThreadFilter) -> Result<Page<Thread>> {
        let resume = filter.cursor.as_deref().map(decode_cursor).transpose()?;
        let statuses = filter.remaining_statuses(resume.as_ref())?;

        let mut listing = Listing {
            filter,
            items: Vec::new(),
            scanned: 0,
        };
        let mut cursor = None;
        for status in statuses {
            let mut range = filter.range(*status);
            if let Some(entry) = &resume
                && range.contains(entry)
            {
                range = range.after(entry);
            }

            cursor = listing.add_threads(self, range).await?;
            if cursor.is_some() {
                break;
            }
        }
        Ok(Page {
            items: listing.items,
            cursor,
        })
    }

    async fn find(&self, id: &IdPrefix) -> Result<Thread> {
        self.resolve::<ThreadRecord>(Noun::Thread, id, |record| &record.id)
            .await
    }

    async fn messages(&self, thread: &Thread, after: u64, limit: usize) -> Result<Vec<Message>> {
        let last = thread.count.min(after.saturating_add(limit as u64));
        let keys: Vec<(String, u64)> = (after..last).map(|before| (thread.key.clone(), before + 1)).collect();

        let messages = self.read_messages(&keys).await?;
        Ok(messages.into_iter().map(|(_, message)| message).collect())
    }

    async fn inbox(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<Inbox> {
        self.read_inbox(reader, after, limit).await
    }

    async fn unread(&self, reader: &str, limit: usize) -> Result<usize> {
        self.count_unread(reader, limit).await
    }

    async fn search(&self, search: &Search) -> Result<Page<Hit>> {
        self.search_threads(search).await
    }
}

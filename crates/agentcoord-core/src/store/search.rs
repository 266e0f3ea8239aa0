//! Board search, for any backend. Threads are searched in listing order, with a limit on the work per call.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{FETCH_PAGE_SIZE, Store, record_keys};
use crate::board::{Hit, Place, Search, Thread};
use crate::error::{Error, Result};
use crate::limits;
use crate::page::{Page, decode_cursor, encode_cursor, invalid_cursor};
use crate::record::ThreadRecord;
use crate::table::{self, Entry};

/// The maximum length of the excerpt in a hit, in characters.
const MAX_EXCERPT_CHARS: usize = 160;

/// Where a search resumes: after a thread, or after a message within it.
struct Cursor {
    entry: Entry,
    last_message: Option<u64>,
}

impl Cursor {
    /// Parses `THREAD` or `THREAD.MESSAGE`, where `THREAD` is an encoded index entry and `MESSAGE` is a number.
    fn parse(text: &str) -> Result<Self> {
        let (entry, last_message) = match text.split_once('.') {
            Some((entry, number)) => (entry, Some(number.parse().map_err(|_| invalid_cursor(text))?)),
            None => (text, None),
        };

        let entry = decode_cursor(entry)?;
        if !table::Range::under(&["thread"]).contains(&entry) {
            return Err(invalid_cursor(text));
        }
        Ok(Self { entry, last_message })
    }

    fn encode(&self) -> String {
        let number = self.last_message.map(|number| format!(".{number}")).unwrap_or_default();
        encode_cursor(&self.entry) + &number
    }

    /// Narrows `threads` to the ones that are left to search, including this one if it was only partly searched.
    fn remaining_threads(self, threads: table::Range) -> table::Range {
        if self.last_message.is_some() {
            table::Range {
                from: self.entry.0,
                to: threads.to,
            }
        } else {
            threads.after(&self.entry)
        }
    }
}

/// The work that one call has done. Without a limit, searching for something rare would read the whole board.
#[derive(Default)]
struct Budget {
    threads: usize,
    messages: usize,
}

impl Budget {
    fn is_exhausted(&self) -> bool {
        self.threads >= limits::THREADS_PER_LOOK || self.messages >= limits::MESSAGES_PER_LOOK
    }
}

/// The part of one thread that a call searches.
struct ThreadScan {
    entry: Entry,
    thread: Thread,
    /// A match in the title or tags, which makes reading the messages unnecessary.
    heading_match: Option<Place>,
    /// The messages to read, counting from 0.
    messages: Range<u64>,
}

impl ThreadScan {
    /// Searches the title and tags, and chooses as many messages as the budget allows. `resume_after` is the last
    /// message that the previous page searched.
    fn new(entry: Entry, thread: Thread, resume_after: Option<u64>, query: &str, budget: &mut Budget) -> Self {
        let heading_match = match resume_after {
            // The previous page has already searched the title and tags.
            Some(_) => None,
            None => match_title_or_tag(&thread, query),
        };

        let max_messages = if heading_match.is_some() {
            0
        } else {
            limits::MESSAGES_PER_LOOK - budget.messages
        };
        let start = resume_after.unwrap_or(0);
        let end = thread.count.min(start + max_messages as u64);

        budget.threads += 1;
        budget.messages += usize::try_from(end.saturating_sub(start)).unwrap_or(usize::MAX);
        Self {
            entry,
            thread,
            heading_match,
            messages: start..end,
        }
    }

    fn message_keys(&self) -> impl Iterator<Item = (String, u64)> {
        self.messages.clone().map(|index| (self.thread.key.clone(), index + 1))
    }
}

impl Store {
    pub(super) async fn search_threads(&self, search: &Search) -> Result<Page<Hit>> {
        let query = search.text.trim().to_lowercase();
        if query.is_empty() {
            return Err(Error::invalid("text", &search.text, "some text to search for"));
        }

        let mut range = table::Range::under(&["thread"]);
        let mut resume_after = None;
        if let Some(text) = &search.cursor {
            let cursor = Cursor::parse(text)?;
            resume_after = cursor.last_message;
            range = cursor.remaining_threads(range);
        }

        let mut items = Vec::new();
        let mut budget = Budget::default();
        loop {
            let entries = self.engine.scan(&range, FETCH_PAGE_SIZE).await?;
            let scans = self
                .plan_scans(&entries, resume_after.take(), &query, &mut budget)
                .await?;

            // Read all of these threads' messages together, because each read is a round trip on Redis.
            let message_keys: Vec<_> = scans.iter().flat_map(ThreadScan::message_keys).collect();
            let message_matches = self.search_messages(&message_keys, &query).await?;

            if let Some(cursor) = collect_hits(scans, message_matches, &budget, search.limit, &mut items) {
                return Ok(Page {
                    items,
                    cursor: Some(cursor.encode()),
                });
            }
            match entries.last() {
                Some(last) if entries.len() == FETCH_PAGE_SIZE => range = range.after(last),
                _ => return Ok(Page { items, cursor: None }),
            }
        }
    }

    /// Reads these threads and chooses what to search in each, until the budget runs out. `resume_after` is the last
    /// message that the previous page searched in the first thread.
    async fn plan_scans(
        &self,
        entries: &[Entry],
        mut resume_after: Option<u64>,
        query: &str,
        budget: &mut Budget,
    ) -> Result<Vec<ThreadScan>> {
        let keys = record_keys(entries);
        let records = self.get_all::<ThreadRecord>(&keys).await?;

        let mut scans = Vec::new();
        for ((entry, key), record) in entries.iter().zip(keys).zip(records) {
            // Only the first thread can have been partly searched by the previous page.
            let last_searched = resume_after.take();
            let Some(record) = record else { continue };

            let thread = Thread { key, record };
            scans.push(ThreadScan::new(entry.clone(), thread, last_searched, query, budget));
            if budget.is_exhausted() {
                break;
            }
        }
        Ok(scans)
    }

    /// Finds, in each thread, the first of these messages that contains `query`.
    async fn search_messages(&self, keys: &[(String, u64)], query: &str) -> Result<BTreeMap<String, Place>> {
        let mut found = BTreeMap::new();
        // Read in chunks, because messages can be long.
        for chunk in keys.chunks(FETCH_PAGE_SIZE) {
            for (thread, message) in self.read_messages(chunk).await? {
                if !found.contains_key(&thread) && message.content.to_lowercase().contains(query) {
                    let place = Place::Message {
                        number: message.number,
                        author: message.author,
                        line: excerpt_matching_line(&message.content, query),
                    };
                    found.insert(thread, place);
                }
            }
        }
        Ok(found)
    }
}

/// Adds a hit for each thread that matched. Returns a cursor if the page has to end, because it's full or the budget
/// has run out.
fn collect_hits(
    scans: Vec<ThreadScan>,
    mut message_matches: BTreeMap<String, Place>,
    budget: &Budget,
    limit: usize,
    hits: &mut Vec<Hit>,
) -> Option<Cursor> {
    let mut last_cursor = None;
    for scan in scans {
        let thread = scan.thread;
        let place = scan.heading_match.or_else(|| message_matches.remove(&thread.key));

        // The budget didn't cover all of this thread's messages, and one of the others may still match.
        let is_unfinished = place.is_none() && scan.messages.end < thread.count;
        if let Some(place) = place {
            hits.push(Hit { thread, place });
        }

        let cursor = Cursor {
            entry: scan.entry,
            last_message: is_unfinished.then_some(scan.messages.end),
        };
        if is_unfinished || hits.len() >= limit {
            return Some(cursor);
        }
        last_cursor = Some(cursor);
    }

    if budget.is_exhausted() { last_cursor } else { None }
}

fn match_title_or_tag(thread: &Thread, query: &str) -> Option<Place> {
    if thread.title.to_lowercase().contains(query) {
        return Some(Place::Title);
    }

    let tag = thread.tags.iter().find(|tag| tag.to_lowercase().contains(query))?;
    Some(Place::Tag(tag.clone()))
}

/// Returns the line that contains `query`, or the first line if the match spans a line break.
fn excerpt_matching_line(text: &str, query: &str) -> String {
    let line = text
        .lines()
        .find(|line| line.to_lowercase().contains(query))
        .or_else(|| text.lines().next());
    let line = line.unwrap_or_default().trim();

    let lower = line.to_lowercase();
    // This is approximate, because lowercasing changes the length of some characters.
    let at = lower.find(query).map_or(0, |at| lower[..at].chars().count());
    let skipped = if line.chars().count() > MAX_EXCERPT_CHARS {
        at.saturating_sub(MAX_EXCERPT_CHARS / 4)
    } else {
        0
    };
    line.chars().skip(skipped).take(MAX_EXCERPT_CHARS).collect()
}

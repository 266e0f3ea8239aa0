//! Board search, for any backend. Threads are searched in listing order, with a limit on the work per call.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{FETCH_PAGE, Store, keys_of};
use crate::board::{Hit, Place, Search, Thread};
use crate::error::{Error, Result};
use crate::limits;
use crate::page::{Page, cursor, decode_cursor};
use crate::record::ThreadRecord;
use crate::table::{self, Entry};

/// The maximum length of the excerpt in a hit, in characters.
const SHOWN: usize = 160;

/// Where a search resumes: after a thread, or after a message within it.
struct Position {
    entry: Entry,
    inside: Option<u64>,
}

impl Position {
    fn parse(text: &str) -> Result<Self> {
        let (entry, inside) = match text.split_once('.') {
            Some((entry, number)) => (entry, Some(number.parse().map_err(|_| bad(text))?)),
            None => (text, None),
        };
        let entry = decode_cursor(entry)?;
        let range = table::Range::under(&["thread"]);
        if entry.0 < range.from || range.to <= entry.0 {
            return Err(bad(text));
        }
        Ok(Self { entry, inside })
    }

    fn text(&self) -> String {
        let number = self.inside.map(|number| format!(".{number}")).unwrap_or_default();
        cursor(&self.entry) + &number
    }
}

fn bad(text: &str) -> Error {
    Error::invalid("cursor", text, "a cursor from an earlier page")
}

impl Store {
    pub(super) async fn search_threads(&self, search: &Search) -> Result<Page<Hit>> {
        let wanted = search.text.trim().to_lowercase();
        if wanted.is_empty() {
            return Err(Error::invalid("text", &search.text, "some text to search for"));
        }
        let mut range = table::Range::under(&["thread"]);
        let from = search.cursor.as_deref().map(Position::parse).transpose()?;
        let mut inside = None;
        if let Some(Position { entry, inside: number }) = from {
            inside = number;
            if number.is_some() {
                range.from = entry.0;
            } else {
                range = range.after(&entry);
            }
        }
        let (mut items, mut threads, mut messages) = (Vec::new(), 0, 0);
        // Otherwise, searching for something rare would make one call read the whole board.
        let enough = |threads, messages| threads >= limits::THREADS_PER_LOOK || messages >= limits::MESSAGES_PER_LOOK;
        loop {
            let entries = self.engine.scan(&range, FETCH_PAGE).await?;
            let keys = keys_of(&entries);
            let records = self.get_all::<ThreadRecord>(&keys).await?;
            let mut looked = Vec::new();
            for ((entry, key), record) in entries.iter().zip(keys).zip(records) {
                // Only the first thread can have been partly searched by the previous page.
                let after = inside.take();
                let Some(thread) = record.map(|record| Thread { key, record }) else {
                    continue;
                };
                // In that case, its title and tags have already been searched.
                let heading = if after.is_none() {
                    in_heading(&thread, &wanted)
                } else {
                    None
                };
                let after = after.unwrap_or(0);
                let most = if heading.is_some() {
                    0
                } else {
                    limits::MESSAGES_PER_LOOK - messages
                };
                let last = thread.count.min(after + most as u64);
                threads += 1;
                messages += usize::try_from(last.saturating_sub(after)).unwrap_or(usize::MAX);
                looked.push((entry, thread, heading, after..last));
                if enough(threads, messages) {
                    break;
                }
            }
            // Read all of these threads' messages together, because each read is a round trip on Redis.
            let numbers = |(_, thread, _, numbers): &(_, Thread, _, Range<u64>)| {
                numbers
                    .clone()
                    .map(|number| (thread.key.clone(), number + 1))
                    .collect::<Vec<_>>()
            };
            let mut found = self
                .in_messages(&looked.iter().flat_map(numbers).collect::<Vec<_>>(), &wanted)
                .await?;
            let mut position = None;
            for (entry, thread, heading, numbers) in looked {
                let place = heading.or_else(|| found.remove(&thread.key));
                let inside = Some(numbers.end).filter(|last| place.is_none() && *last < thread.count);
                items.extend(place.map(|place| Hit { thread, place }));
                let here = Position {
                    entry: entry.clone(),
                    inside,
                };
                if here.inside.is_some() || items.len() >= search.limit {
                    return Ok(Page {
                        items,
                        cursor: Some(here.text()),
                    });
                }
                position = Some(here);
            }
            if let Some(position) = position.filter(|_| enough(threads, messages)) {
                return Ok(Page {
                    items,
                    cursor: Some(position.text()),
                });
            }
            match entries.last() {
                Some(last) if entries.len() == FETCH_PAGE => range = range.after(last),
                _ => return Ok(Page { items, cursor: None }),
            }
        }
    }

    /// Finds, in each thread, the first of these messages that contains `wanted`.
    async fn in_messages(&self, keys: &[(String, u64)], wanted: &str) -> Result<BTreeMap<String, Place>> {
        let mut found = BTreeMap::new();
        // Read in chunks, because messages can be long.
        for part in keys.chunks(FETCH_PAGE) {
            for (thread, message) in self.messages_by_key(part).await? {
                if !found.contains_key(&thread) && message.content.to_lowercase().contains(wanted) {
                    let line = line_with(&message.content, wanted);
                    found.insert(
                        thread,
                        Place::Message {
                            number: message.number,
                            author: message.author,
                            line,
                        },
                    );
                }
            }
        }
        Ok(found)
    }
}

fn in_heading(thread: &Thread, wanted: &str) -> Option<Place> {
    if thread.title.to_lowercase().contains(wanted) {
        return Some(Place::Title);
    }
    thread
        .tags
        .iter()
        .find(|tag| tag.to_lowercase().contains(wanted))
        .cloned()
        .map(Place::Tag)
}

/// Returns the line that contains `wanted`, or the first line if the match spans a line break.
fn line_with(text: &str, wanted: &str) -> String {
    let line = text
        .lines()
        .find(|line| line.to_lowercase().contains(wanted))
        .or_else(|| text.lines().next());
    let line = line.unwrap_or_default().trim();
    let lower = line.to_lowercase();
    // This is approximate, because lowercasing changes the length of some characters.
    let at = lower.find(wanted).map_or(0, |at| lower[..at].chars().count());
    let skipped = if line.chars().count() > SHOWN {
        at.saturating_sub(SHOWN / 4)
    } else {
        0
    };
    line.chars().skip(skipped).take(SHOWN).collect()
}

//! Reads pending tasks in claim order. There's no single list of them, because each queue is partitioned by what its
//! tasks require. The partitions are merged here.

use std::collections::VecDeque;

use super::{FETCH_PAGE, Store};
use crate::error::Result;
use crate::table::{Entry, Range, index};

/// A task's position in claim order, and its key.
pub(super) type Place = (String, String);

/// A cursor over what remains of several queues.
pub(super) struct Pending {
    parts: Vec<Part>,
    last: Option<Place>,
}

/// A queue partition, whose tasks all have the same requirements.
struct Part {
    /// The positions that have already been read.
    heads: VecDeque<Place>,
    /// The range that's still unread.
    rest: Option<Range>,
}

impl Pending {
    /// Opens the queues for `tags`, or for all tasks if `tags` is empty, starting just past `after`.
    pub(super) async fn open(store: &Store, tags: &[String], after: Option<&Place>) -> Result<Self> {
        let mut parts = Vec::new();
        let all = [String::new()];
        for tag in if tags.is_empty() { &all } else { tags } {
            let mut range = Range::under(&["ready", tag]);
            while let Some(first) = store.engine.scan(&range, 1).await?.pop() {
                let required = first.parts().get(2).copied().unwrap_or_default().to_owned();
                let mut rest = Range::under(&["ready", tag, &required]);
                // Skip to the next partition, so that there's one scan per set of requirements instead of one per task.
                range.from.clone_from(&rest.to);
                if let Some((order, key)) = after {
                    rest = rest.after(&index::ready(tag, &required, order, key));
                }
                parts.push(Part {
                    heads: VecDeque::new(),
                    rest: Some(rest),
                });
            }
        }
        Ok(Self { parts, last: None })
    }

    /// Reads up to a page of positions, in order and without duplicates.
    pub(super) async fn page(&mut self, store: &Store) -> Result<Vec<Place>> {
        let mut places = Vec::new();
        while places.len() < FETCH_PAGE {
            self.fill(store).await?;
            let heads = self.parts.iter_mut().filter(|part| !part.heads.is_empty());
            let Some(first) = heads.min_by(|a, b| a.heads.front().cmp(&b.heads.front())) else {
                break;
            };
            let place = first.heads.pop_front();
            // A task with several tags may be in several queues.
            if place != self.last {
                places.extend(place.clone());
                self.last = place;
            }
        }
        Ok(places)
    }

    /// Refills each partition whose buffered positions have run out.
    async fn fill(&mut self, store: &Store) -> Result<()> {
        // Split one page among the partitions, because most of anything beyond that would go unused.
        let page = (FETCH_PAGE / self.parts.len().max(1)).max(8);
        for part in self.parts.iter_mut().filter(|part| part.heads.is_empty()) {
            let Some(rest) = part.rest.take() else { continue };
            let entries = store.engine.scan(&rest, page).await?;
            if let Some(last) = entries.last().filter(|_| entries.len() == page) {
                part.rest = Some(rest.after(last));
            }
            part.heads = entries.iter().filter_map(place).collect();
        }
        Ok(())
    }
}

/// Extracts the position from an entry in a queue or a status list.
pub(super) fn place(entry: &Entry) -> Option<Place> {
    match entry.parts()[..] {
        ["ready", _, _, order, key] | ["status", _, order, key] => Some((order.to_owned(), key.to_owned())),
        _ => None,
    }
}

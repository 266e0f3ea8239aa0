//! Reads pending tasks in claim order. There's no single list of them, because each queue is partitioned by what its
//! tasks require. The partitions are merged here.

use std::collections::VecDeque;

use super::{FETCH_PAGE_SIZE, Store};
use crate::error::Result;
use crate::table::{Entry, Range, index};

/// A task's position in claim order, and its key.
pub(super) type Position = (String, String);

/// A cursor over what remains of several queues.
pub(super) struct PendingTasks {
    partitions: Vec<Partition>,
    last: Option<Position>,
}

/// A queue partition, whose tasks all have the same requirements.
struct Partition {
    /// The positions that have already been read.
    buffered: VecDeque<Position>,
    /// The range that's still unread.
    unread: Option<Range>,
}

impl PendingTasks {
    /// Opens the queues for `tags`, or for all tasks if `tags` is empty, starting just past `after`.
    pub(super) async fn open(store: &Store, tags: &[String], after: Option<&Position>) -> Result<Self> {
        let mut partitions = Vec::new();
        let wildcard = [String::new()];
        let tags = if tags.is_empty() { &wildcard } else { tags };

        for tag in tags {
            let mut range = Range::under(&["ready", tag]);
            while let Some(first) = store.engine.scan(&range, 1).await?.pop() {
                let required = first.parts().get(2).copied().unwrap_or_default().to_owned();
                let mut unread = Range::under(&["ready", tag, &required]);
                // Skip to the next partition, so that there's one scan per set of requirements instead of one per task.
                range.from.clone_from(&unread.to);

                if let Some((order, key)) = after {
                    unread = unread.after(&index::ready(tag, &required, order, key));
                }
                partitions.push(Partition {
                    buffered: VecDeque::new(),
                    unread: Some(unread),
                });
            }
        }
        Ok(Self { partitions, last: None })
    }

    /// Reads up to a page of positions, in order and without duplicates.
    pub(super) async fn next_page(&mut self, store: &Store) -> Result<Vec<Position>> {
        let mut positions = Vec::new();
        while positions.len() < FETCH_PAGE_SIZE {
            self.refill(store).await?;
            let buffered = self
                .partitions
                .iter_mut()
                .filter(|partition| !partition.buffered.is_empty());
            let Some(first) = buffered.min_by(|a, b| a.buffered.front().cmp(&b.buffered.front())) else {
                break;
            };

            let position = first.buffered.pop_front();
            // A task with several tags may be in several queues.
            if position != self.last {
                positions.extend(position.clone());
                self.last = position;
            }
        }
        Ok(positions)
    }

    /// Refills each partition whose buffered positions have run out.
    async fn refill(&mut self, store: &Store) -> Result<()> {
        // Split one page among the partitions, because most of anything beyond that would go unused.
        let page_size = (FETCH_PAGE_SIZE / self.partitions.len().max(1)).max(8);

        for partition in self
            .partitions
            .iter_mut()
            .filter(|partition| partition.buffered.is_empty())
        {
            let Some(unread) = partition.unread.take() else {
                continue;
            };
            let entries = store.engine.scan(&unread, page_size).await?;
            if entries.len() == page_size
                && let Some(last) = entries.last()
            {
                partition.unread = Some(unread.after(last));
            }
            partition.buffered = entries.iter().filter_map(parse_position).collect();
        }
        Ok(())
    }
}

/// Extracts the position from an entry in a queue or a status list.
pub(super) fn parse_position(entry: &Entry) -> Option<Position> {
    match entry.parts()[..] {
        ["ready", _, _, order, key] | ["status", _, order, key] => Some((order.to_owned(), key.to_owned())),
        _ => None,
    }
}

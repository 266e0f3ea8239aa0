//! Reads the events in a range of time, and keeps up with new ones.

use std::collections::BTreeSet;

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::core::ids::Csn;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::core::time::WallMs;

use crate::cursor::Cursor;
use crate::timeline::{Timeline, TimelineBuilder};

/// How many events before the range are read too, at least, to find out what was in progress when it began.
const LEAD_IN: u64 = 1_000;

/// The events since a given time, folded into a timeline.
#[derive(Debug)]
pub struct History {
    since: WallMs,
    builder: TimelineBuilder,
    cursor: Cursor,
    /// The backend's clock at the last read.
    now: WallMs,
}

impl History {
    /// Reads the events from `since` until now.
    ///
    /// # Errors
    /// `Unavailable` if the backend can't be reached.
    #[boxed]
    pub async fn read(store: &Store, since: WallMs) -> Result<Self> {
        let state = store.state().await?;
        let mut history = Self {
            since,
            builder: TimelineBuilder::new(since),
            cursor: Cursor::before(store, since, LEAD_IN, state.csn).await?,
            now: state.clock.wall,
        };

        history.read_up_to(store, state.csn).await?;
        history.add_current_holdings(store).await?;
        Ok(history)
    }

    /// Reads the events that are new since the last call. If the backend has lost some that were read, it starts over.
    ///
    /// # Errors
    /// `Unavailable` if the backend can't be reached.
    #[boxed]
    pub async fn catch_up(&mut self, store: &Store) -> Result<()> {
        let state = store.state().await?;

        if self.cursor.is_lost(store, state.csn).await? {
            *self = Self::read(store, self.since).await?;
            return Ok(());
        }

        self.now = state.clock.wall;
        self.read_up_to(store, state.csn).await
    }

    /// Returns the start of the range.
    #[must_use]
    pub fn since(&self) -> WallMs {
        self.since
    }

    /// Returns the timeline as of the last read.
    #[must_use]
    pub fn timeline(&self) -> Timeline {
        self.builder.build(self.now)
    }

    /// Returns how many events have been fetched so far, which is what reading the history costs.
    #[must_use]
    pub fn events_read(&self) -> usize {
        self.cursor.events_read()
    }

    /// Adds the claims, locks and waits that have lasted so long that none of the events mention them.
    async fn add_current_holdings(&mut self, store: &Store) -> Result<()> {
        // Anything newer belongs to events that `catch_up` has yet to read.
        let now = self.now;
        let mut sessions = BTreeSet::new();

        let mut claimed = TaskFilter {
            statuses: vec![TaskStatus::Claimed, TaskStatus::InProgress],
            ..TaskFilter::default()
        };
        loop {
            let page = store.tasks().list(&claimed).await?;
            for task in page.items.into_iter().filter(|task| task.claimed_at < Some(now)) {
                sessions.extend(task.session.clone());
                self.builder.add_claim(&Keyed {
                    key: task.key,
                    record: task.record,
                });
            }

            claimed.cursor = page.cursor;
            if claimed.cursor.is_none() {
                break;
            }
        }

        for (_, path) in store.locks().list().await? {
            for lock in path.holders.iter().filter(|lock| lock.since < now) {
                sessions.insert(lock.session.clone());
                self.builder.add_lock(lock);
            }
            for waiter in path.waiters.iter().filter(|waiter| waiter.since < now) {
                self.builder.add_lock_wait(&waiter.key, waiter);
            }
        }

        // A holder may have been idle or silent all along.
        sessions.retain(|id| !self.builder.has_session(id.as_str()));
        for id in sessions {
            if let Some(record) = store.session(&id).await?.filter(|record| record.ended_at.is_none()) {
                self.builder.add_session(id.as_str(), record);
            }
        }
        Ok(())
    }

    async fn read_up_to(&mut self, store: &Store, last: Csn) -> Result<()> {
        while let Some(page) = self.cursor.next_page(store, last).await? {
            if page.follows_gap {
                let at = page.events.first().map_or(self.now, |event| event.at);
                self.builder.note_missing_events(at);
            }
            page.events.iter().for_each(|event| self.builder.add_event(event));
        }
        Ok(())
    }
}

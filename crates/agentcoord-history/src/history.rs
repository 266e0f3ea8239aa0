//! Reads the events in a range of time, and keeps up with new ones.

use std::collections::BTreeSet;

use agentcoord::core::boxed;
use agentcoord::core::ids::{Csn, Id, RequestNo};
use agentcoord::core::record::Event;
use agentcoord::core::store::Backend;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::{Result, Store};

use crate::timeline::{Timeline, TimelineBuilder};

/// How many events are read at a time.
const PAGE: usize = 1_000;
/// How many events before the range are read too, at least, to find out what was in progress when it began.
const LEAD_IN: u64 = 1_000;
/// How closely the start of the range is located, in events.
const SEARCH_STEP: u64 = 500;

/// The events since a given time, folded into a timeline.
#[derive(Debug)]
pub struct History {
    since: WallMs,
    builder: TimelineBuilder,
    /// The number of the last event that was read or skipped.
    position: Csn,
    /// The request behind that event. It shows whether the backend has lost the event and reused its number.
    last_request: Option<(Id, RequestNo)>,
    /// The backend's clock at the last read.
    now: WallMs,
    events_read: usize,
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
            position: Csn(0),
            last_request: None,
            now: state.clock.wall,
            events_read: 0,
        };

        history.position = history.find_start(store, state.csn).await?;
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

        if state.csn < self.position || self.has_lost_last_event(store).await? {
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
        self.events_read
    }

    /// Finds the position to start reading from, by bisecting the log.
    async fn find_start(&mut self, store: &Store, last: Csn) -> Result<Csn> {
        // Probing at fixed positions makes the result independent of how far the log has grown.
        let mut before = 0;
        let mut after = last.0.div_ceil(SEARCH_STEP);

        while before + 1 < after {
            let middle = before.midpoint(after);
            let next = self.fetch(store, Csn(middle * SEARCH_STEP), 1).await?;

            if next.first().is_some_and(|event| event.at < self.since) {
                before = middle;
            } else {
                after = middle;
            }
        }
        Ok(Csn((before * SEARCH_STEP).saturating_sub(LEAD_IN)))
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

    async fn has_lost_last_event(&mut self, store: &Store) -> Result<bool> {
        if self.last_request.is_none() {
            return Ok(false);
        }

        let last_read = self.fetch(store, Csn(self.position.0 - 1), 1).await?;
        Ok(last_read.first().map(request_of) != self.last_request)
    }

    async fn fetch(&mut self, store: &Store, after: Csn, limit: usize) -> Result<Vec<Event>> {
        let events = store.events(after, limit).await?;
        self.events_read += events.len();
        Ok(events)
    }

    async fn read_up_to(&mut self, store: &Store, last: Csn) -> Result<()> {
        while self.position < last {
            let events = self.fetch(store, self.position, PAGE).await?;
            if events.is_empty() {
                self.builder.note_missing_events(self.now);
                self.position = last;
                self.last_request = None;
                break;
            }

            for event in &events {
                if event.csn.0 > self.position.0 + 1 {
                    self.builder.note_missing_events(event.at);
                }
                self.builder.add_event(event);
                self.position = event.csn;
            }
            self.last_request = events.last().map(request_of);
        }
        Ok(())
    }
}

fn request_of(event: &Event) -> (Id, RequestNo) {
    (event.client.clone(), event.request)
}

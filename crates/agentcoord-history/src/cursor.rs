//! A position in the event log, for readers that come back for the new events.

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::ids::{Csn, Id, RequestNo};
use agentcoord::core::record::Event;
use agentcoord::core::time::WallMs;

/// How many events are read at a time.
const PAGE: usize = 1_000;
/// The coarsest that a time is located, in events.
const MAX_SEARCH_STEP: u64 = 500;

/// How far a reader has come.
#[derive(Debug)]
pub struct Cursor {
    /// The number of the last event that was read or skipped.
    position: Csn,
    /// The request behind that event. It shows whether the backend has lost the event and reused its number.
    last_request: Option<(Id, RequestNo)>,
    events_read: usize,
}

/// Some consecutive events.
#[derive(Debug)]
pub struct EventPage {
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Whether the log has dropped events before these that the reader hasn't seen.
    pub follows_gap: bool,
}

impl Cursor {
    /// Starts after an event.
    #[must_use]
    pub fn after(position: Csn) -> Self {
        Self {
            position,
            last_request: None,
            events_read: 0,
        }
    }

    /// Starts at least `lead_in` events before a time, by bisecting the log.
    pub async fn before(store: &Store, time: WallMs, lead_in: u64, last: Csn) -> Result<Self> {
        let mut cursor = Self::after(Csn(0));

        // Only every `step`th event is probed, so that the result doesn't depend on how far the log has grown. The step
        // shrinks with the lead-in because surplus events are costly to decode: one can hold a whole batch of tasks.
        let step = lead_in.clamp(1, MAX_SEARCH_STEP);

        // These bounds are counted in steps, and `time` lies between them.
        let mut low = 0;
        let mut high = last.0.div_ceil(step);

        while low + 1 < high {
            let middle = low.midpoint(high);
            let next = cursor.fetch_next(store, Csn(middle * step)).await?;

            if next.first().is_some_and(|event| event.at < time) {
                low = middle;
            } else {
                high = middle;
            }
        }
        cursor.position = Csn((low * step).saturating_sub(lead_in));
        Ok(cursor)
    }

    /// Returns whether the backend has lost events that were read, given its `last` one. The reader has to start over.
    pub async fn is_lost(&mut self, store: &Store, last: Csn) -> Result<bool> {
        if last < self.position {
            return Ok(true);
        }
        if self.last_request.is_none() {
            return Ok(false);
        }

        // The log may have been cut short and grown again, in which case another request now has our position.
        let last_read = self.fetch_next(store, Csn(self.position.0 - 1)).await?;
        Ok(last_read.first().map(request_of) != self.last_request)
    }

    /// Reads the next events, or returns `None` once it has reached `last`.
    pub async fn next_page(&mut self, store: &Store, last: Csn) -> Result<Option<EventPage>> {
        self.search_page(store, last, &[]).await
    }

    /// Like [`Self::next_page`], but if there are any `words`, it may leave out the events that contain none of them.
    pub(crate) async fn search_page(
        &mut self,
        store: &Store,
        last: Csn,
        words: &[String],
    ) -> Result<Option<EventPage>> {
        if self.position >= last {
            return Ok(None);
        }

        let events = store.engine().search_events(self.position, PAGE, words).await?;
        self.events_read += events.len();
        let follows_gap = events.first().is_none_or(|first| first.csn.0 > self.position.0 + 1);
        self.position = events.last().map_or(last, |event| event.csn);
        self.last_request = events.last().map(request_of);
        Ok(Some(EventPage { events, follows_gap }))
    }

    /// Returns how many events have been fetched so far, which is what reading has cost.
    #[must_use]
    pub fn events_read(&self) -> usize {
        self.events_read
    }

    async fn fetch_next(&mut self, store: &Store, after: Csn) -> Result<Vec<Event>> {
        let events = store.events(after, 1).await?;
        self.events_read += events.len();
        Ok(events)
    }
}

fn request_of(event: &Event) -> (Id, RequestNo) {
    (event.client.clone(), event.request)
}

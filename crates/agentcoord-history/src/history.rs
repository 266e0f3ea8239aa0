//! Reads the events in a range of time, and keeps up with new ones.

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
/// How far back the search for the start of a range looks first. Each further probe looks twice as far.
const FIRST_PROBE: u64 = 256;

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
            position: find_start(store, state.csn, since).await?,
            last_request: None,
            now: state.clock.wall,
        };

        // A long task may have no event at all in the range.
        let claimed = TaskFilter {
            statuses: vec![TaskStatus::Claimed, TaskStatus::InProgress],
            ..TaskFilter::default()
        };
        for task in store.tasks().list(&claimed).await?.items {
            history.builder.add_earlier_claim(&Keyed {
                key: task.key,
                record: task.record,
            });
        }

        history.read_up_to(store, state.csn).await?;
        Ok(history)
    }

    /// Reads the events that are new since the last call. If the backend has lost some that were read, it starts over.
    ///
    /// # Errors
    /// `Unavailable` if the backend can't be reached.
    #[boxed]
    pub async fn catch_up(&mut self, store: &Store) -> Result<()> {
        let state = store.state().await?;

        if self.last_request.is_some() {
            let last_read = store.events(Csn(self.position.0 - 1), 1).await?;
            if last_read.first().map(request_of) != self.last_request {
                *self = Self::read(store, self.since).await?;
                return Ok(());
            }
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

    async fn read_up_to(&mut self, store: &Store, last: Csn) -> Result<()> {
        while self.position < last {
            let events = store.events(self.position, PAGE).await?;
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

/// Finds a position in the log that's before `since`, but at most about twice as far from the end as necessary.
async fn find_start(store: &Store, last: Csn, since: WallMs) -> Result<Csn> {
    let mut distance = FIRST_PROBE;

    while distance < last.0 {
        let position = Csn(last.0 - distance);
        let next = store.events(position, 1).await?.pop();

        // If the next event has been pruned, so have all the earlier ones.
        if next.is_none_or(|event| event.at < since || event.csn.0 > position.0 + 1) {
            return Ok(position);
        }
        distance *= 2;
    }
    Ok(Csn(0))
}

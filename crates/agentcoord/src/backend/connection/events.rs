//! Streams a workspace's events from any position in the log. Events are never repeated, and if any are missing, the
//! stream says which.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Instant;

use agentcoord_core::engine::{EngineKind, Follower};
use agentcoord_core::ids::{Csn, Id, RequestNo};
use agentcoord_core::record::Event;
use agentcoord_core::{Error, Result, boxed};
use tokio::sync::watch;

use super::Connection;
use super::task_watch::{SearchingFollower, Wanted};
use crate::backend::engine::Opened;

/// The number of events to read at a time.
const PAGE_SIZE: usize = 500;
/// The number of delivered events to remember, so that we can tell if the backend loses any.
const MAX_REMEMBERED_EVENTS: usize = 4_096;

/// An item in an event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamItem {
    /// An event. Event numbers are consecutive, except across a [`StreamItem::Gap`] or a [`StreamItem::Lost`].
    Event(Box<Event>),
    /// The stream skipped these events, because they're no longer in the log. Their effects are still part of the
    /// workspace's state.
    Gap {
        /// The first skipped event.
        from: Csn,
        /// The last skipped event.
        to: Csn,
    },
    /// You asked to start after an event that's beyond the end of the log, so the stream starts at the end instead.
    /// Either the number came from another workspace, or the backend lost that event in an outage.
    Ahead {
        /// The event number that you asked for.
        since: Csn,
        /// The last event in the log.
        last: Csn,
    },
    /// These events were delivered, but the backend has since lost them along with its most recent changes. Their
    /// numbers will be reused.
    Lost {
        /// The first lost event.
        from: Csn,
        /// The last lost event.
        to: Csn,
    },
}

/// A stream of a workspace's events.
pub struct EventStream {
    connection: Connection,
    /// The last event that was delivered or skipped, or `None` to start with new events.
    after: Option<Csn>,
    ready: VecDeque<StreamItem>,
    /// The client and request number of each recently delivered event.
    delivered: BTreeMap<Csn, (Id, RequestNo)>,
    /// The follower, and the serial number of the backend that it was opened on.
    follower: Option<(u64, Box<dyn Follower>)>,
    wanted: Option<watch::Receiver<Wanted>>,
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream")
            .field("after", &self.after)
            .finish_non_exhaustive()
    }
}

#[doc(hidden)]
impl Connection {
    /// Returns a stream of the events after number `since`. Pass `None` to receive only new events.
    ///
    /// The stream doesn't start until you call [`EventStream::begin`] or [`EventStream::next`].
    #[must_use]
    pub fn events(&self, since: Option<Csn>) -> EventStream {
        EventStream {
            connection: self.clone(),
            after: since,
            ready: VecDeque::new(),
            delivered: BTreeMap::new(),
            follower: None,
            wanted: None,
        }
    }
}

impl EventStream {
    /// Lets the stream skip the events that aren't wanted, without reporting a gap.
    pub(super) fn only(mut self, wanted: watch::Receiver<Wanted>) -> Self {
        self.wanted = Some(wanted);
        self
    }

    /// Returns what's wanted, if this backend can skip the rest.
    fn find_filter(&self, opened: &Opened) -> Option<&watch::Receiver<Wanted>> {
        self.wanted
            .as_ref()
            .filter(|_| opened.serving.engine == EngineKind::Redis)
    }

    /// Starts the stream, so that it won't miss any event after this call. [`EventStream::next`] starts it
    /// automatically.
    ///
    /// # Errors
    /// The same as [`EventStream::next`].
    #[doc(hidden)]
    pub async fn begin(&mut self) -> Result<()> {
        self.advance(false).await
    }

    /// Waits for the next item and returns it.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable for longer than the connection's patience. You can call this again,
    /// and the stream will pick up where it left off, on whichever backend is active.
    ///
    /// # Cancel safety
    /// This method is cancel safe. No items are lost if you drop the future.
    pub async fn next(&mut self) -> Result<StreamItem> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Ok(item);
            }
            self.advance(true).await?;
        }
    }

    /// Returns whether the stream has delivered everything that's in the log.
    pub(crate) async fn is_caught_up(&mut self) -> Result<bool> {
        let last = self.connection.store().await?.state().await?.csn;
        Ok(self.ready.is_empty() && self.after >= Some(last))
    }

    /// Returns the next item if it has already been received, without waiting.
    #[doc(hidden)]
    pub fn ready(&mut self) -> Option<StreamItem> {
        self.ready.pop_front()
    }

    /// Follows the active backend, riding out short outages. If `wait` is set, this also waits for events.
    #[boxed]
    async fn advance(&mut self, wait: bool) -> Result<()> {
        let mut retries = None;
        while let Err(error) = self.try_advance(wait).await {
            // The next backend may be missing events that we've delivered, so we have to find our position again.
            self.follower = None;

            // Time spent waiting for events isn't part of the outage.
            let retries = retries.get_or_insert_with(|| self.connection.retry_limit());
            retries.wait_or_fail(error).await?;
        }
        Ok(())
    }

    #[boxed]
    async fn try_advance(&mut self, wait: bool) -> Result<()> {
        // A backend that has been replaced may simply go quiet, so its follower can't be relied on to notice.
        let mut switches = self.connection.engine().watch_switches();
        let opened = self.connection.opened().await?;

        let outcome = tokio::select! {
            outcome = self.follow_backend(&opened, wait) => outcome,
            Ok(()) = switches.changed(), if wait => Ok(()),
        };

        if let Err(error) = &outcome {
            // Measure the outage from now, since time spent waiting for events says nothing about the backend's health.
            self.connection.report_failure(&opened, error, Instant::now()).await;
        }
        outcome
    }

    async fn follow_backend(&mut self, opened: &Opened, wait: bool) -> Result<()> {
        let is_following = matches!(&self.follower, Some((serial, _)) if *serial == opened.serial);
        if !is_following {
            let follower: Box<dyn Follower> = match self.find_filter(opened).cloned() {
                Some(wanted) => Box::new(SearchingFollower::new(opened, wanted)),
                None => opened.feed.follow().await?,
            };
            self.find_position(opened).await?;
            self.follower = Some((opened.serial, follower));
        }

        if wait && self.ready.is_empty() {
            self.fetch_page(opened).await?;
        }
        Ok(())
    }

    async fn fetch_page(&mut self, opened: &Opened) -> Result<()> {
        let (Some((_, follower)), Some(after)) = (&mut self.follower, self.after) else {
            return Ok(());
        };

        let events = follower.next(after, PAGE_SIZE).await?;
        if events.is_empty() && self.connection.is_outdated(opened) {
            return Err(Error::Fenced {
                epoch: opened.epoch,
                reason: "another backend or epoch is now in use".to_owned(),
            });
        }

        let may_skip = self.find_filter(opened).is_some();
        for (index, event) in events.into_iter().enumerate() {
            // Only a page's first event can follow a gap. The remembered events have to be consecutive.
            let previous = Some(Csn(event.csn.0 - 1));
            if may_skip && index > 0 && previous > self.after {
                self.after = previous;
                self.delivered.clear();
            }
            self.deliver(event);
        }
        Ok(())
    }

    fn deliver(&mut self, event: Event) {
        let expected = self.after.map_or(event.csn, |after| Csn(after.0 + 1));
        if event.csn < expected {
            return;
        }

        if event.csn > expected {
            self.ready.push_back(StreamItem::Gap {
                from: expected,
                to: Csn(event.csn.0 - 1),
            });
        }

        self.after = Some(event.csn);
        self.delivered.insert(event.csn, (event.client.clone(), event.request));
        if self.delivered.len() > MAX_REMEMBERED_EVENTS {
            self.delivered.pop_first();
        }
        self.ready.push_back(StreamItem::Event(Box::new(event)));
    }

    /// Finds the stream's position on a newly opened backend.
    async fn find_position(&mut self, opened: &Opened) -> Result<()> {
        let engine = opened.store.engine();
        let last = engine.state().await?.0.csn;
        let Some(mut after) = self.after else {
            self.after = Some(last);
            return Ok(());
        };

        if after > last && self.delivered.is_empty() {
            self.ready.push_back(StreamItem::Ahead { since: after, last });
            self.after = Some(last);
            return Ok(());
        }

        if let Some(from) = self.find_first_lost(opened, after, last).await? {
            self.ready.push_back(StreamItem::Lost { from, to: after });
            self.delivered.split_off(&from);
            after = Csn(from.0 - 1);
        }
        self.after = Some(after);

        // After a backend switch, the log starts out empty, so there may be no later event to reveal the gap.
        if last > after && engine.events(after, 1).await?.is_empty() {
            self.ready.push_back(StreamItem::Gap {
                from: Csn(after.0 + 1),
                to: last,
            });
            self.after = Some(last);
        }
        Ok(())
    }

    /// Finds the first event up to `after` that the backend has lost. An event is lost if its number is past `last`,
    /// the end of the log, or belongs to a different event.
    async fn find_first_lost(&mut self, opened: &Opened, after: Csn, last: Csn) -> Result<Option<Csn>> {
        let engine = opened.store.engine();
        let events = match self.delivered.first_key_value() {
            Some((first, _)) => {
                let before_first = Csn(first.0.saturating_sub(1));
                engine.events(before_first, MAX_REMEMBERED_EVENTS).await?
            }
            None => Vec::new(),
        };
        let stored: BTreeMap<Csn, (Id, RequestNo)> = events
            .into_iter()
            .map(|event| (event.csn, (event.client, event.request)))
            .collect();

        for (csn, origin) in &self.delivered {
            let is_replaced = stored.get(csn).is_some_and(|stored_origin| stored_origin != origin);
            if *csn > last || is_replaced {
                return Ok(Some(*csn));
            }
        }
        Ok((after > last).then_some(Csn(last.0 + 1)))
    }
}

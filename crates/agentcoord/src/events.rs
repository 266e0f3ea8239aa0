//! Streams a workspace's events from any position in the log. Events are never repeated, and if any are missing, the
//! stream says which.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Instant;

use agentcoord_core::engine::Follower;
use agentcoord_core::ids::{Csn, Id, RequestNo};
use agentcoord_core::record::Event;
use agentcoord_core::{Error, Result, boxed};

use crate::connection::Connection;
use crate::engine::Opened;
use crate::session::{Closing, CoordinationClient};
use crate::updates::Updates;

/// The number of events to read at a time.
const PAGE: usize = 500;
/// The number of delivered events to remember, so that we can tell if the backend loses any.
const REMEMBERED: usize = 4_096;

/// An item in an event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Live {
    /// An event. Event numbers are consecutive, except across a [`Live::Gap`] or a [`Live::Lost`].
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
    ready: VecDeque<Live>,
    /// The client and request number of each recently delivered event.
    given: BTreeMap<Csn, (Id, RequestNo)>,
    follower: Option<(u64, Box<dyn Follower>)>,
}

impl fmt::Debug for EventStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventStream")
            .field("after", &self.after)
            .finish_non_exhaustive()
    }
}

impl CoordinationClient {
    /// Returns a stream of the events after number `since`. Pass `None` to receive only new events.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn events(&self, since: Option<Csn>) -> Result<Updates<Live>> {
        let mut events = self.connection().events(since);
        events.begin().await?;
        Ok(Updates::of(
            (events, self.closing()),
            |(mut events, mut closing)| async move { (events.next_until(&mut closing).await, (events, closing)) },
        ))
    }
}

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
            given: BTreeMap::new(),
            follower: None,
        }
    }
}

impl EventStream {
    /// Starts the stream, so that it won't miss any event after this call. [`EventStream::next`] starts it
    /// automatically.
    ///
    /// # Errors
    /// The same as [`EventStream::next`].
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
    pub async fn next(&mut self) -> Result<Live> {
        loop {
            if let Some(live) = self.ready.pop_front() {
                return Ok(live);
            }
            self.advance(true).await?;
        }
    }

    /// Like [`EventStream::next`], but once the session is closed, it only returns what's already in the log.
    async fn next_until(&mut self, closing: &mut Closing) -> Result<Live> {
        if let Some(next) = closing.or(self.next()).await {
            return next;
        }
        let last = self.connection.store().await?.state().await?.csn;
        if self.ready.is_empty() && self.after >= Some(last) {
            return Err(closing.error());
        }
        self.next().await
    }

    /// Returns the next item if it has already been received, without waiting.
    pub fn ready(&mut self) -> Option<Live> {
        self.ready.pop_front()
    }

    /// Follows the active backend, riding out short outages. If `wait` is set, this also waits for events.
    #[boxed]
    async fn advance(&mut self, wait: bool) -> Result<()> {
        let mut retries = self.connection.retry_limit();
        while let Err(error) = self.attempt(wait).await {
            // The next backend may be missing events that we've delivered, so we have to find our position again.
            self.follower = None;
            retries.wait_or_fail(error).await?;
        }
        Ok(())
    }

    #[boxed]
    async fn attempt(&mut self, wait: bool) -> Result<()> {
        // A backend that has been replaced may simply go quiet, so its follower can't be relied on to notice.
        let mut switches = self.connection.engine().switches();
        let opened = self.connection.opened().await?;
        let outcome = tokio::select! {
            outcome = self.follow_on(&opened, wait) => outcome,
            Ok(()) = switches.changed(), if wait => Ok(()),
        };
        if let Err(error) = &outcome {
            // Measure the outage from now, since time spent waiting for events says nothing about the backend's health.
            self.connection.has_failed(&opened, error, Instant::now()).await;
        }
        outcome
    }

    async fn follow_on(&mut self, opened: &Opened, wait: bool) -> Result<()> {
        if self
            .follower
            .as_ref()
            .is_none_or(|(serial, _)| *serial != opened.serial)
        {
            let follower = opened.feed.follow().await?;
            self.find_position(opened).await?;
            self.follower = Some((opened.serial, follower));
        }
        if wait && self.ready.is_empty() {
            self.fill(opened).await
        } else {
            Ok(())
        }
    }

    async fn fill(&mut self, opened: &Opened) -> Result<()> {
        let (Some((_, follower)), Some(after)) = (&mut self.follower, self.after) else {
            return Ok(());
        };
        let events = follower.next(after, PAGE).await?;
        if events.is_empty() && self.connection.has_moved_on(opened) {
            return Err(Error::Fenced {
                epoch: opened.epoch,
                reason: "another backend or epoch is now in use".to_owned(),
            });
        }
        for event in events {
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
            self.ready.push_back(Live::Gap {
                from: expected,
                to: Csn(event.csn.0 - 1),
            });
        }
        self.after = Some(event.csn);
        self.given.insert(event.csn, (event.client.clone(), event.request));
        if self.given.len() > REMEMBERED {
            self.given.pop_first();
        }
        self.ready.push_back(Live::Event(Box::new(event)));
    }

    /// Finds the stream's position on a newly opened backend.
    async fn find_position(&mut self, opened: &Opened) -> Result<()> {
        let engine = opened.store.engine();
        let last = engine.state().await?.0.csn;
        let Some(after) = self.after else {
            self.after = Some(last);
            return Ok(());
        };
        if after > last && self.given.is_empty() {
            self.ready.push_back(Live::Ahead { since: after, last });
            self.after = Some(last);
            return Ok(());
        }
        // An event is lost if its number is past the end of the log, or now belongs to a different event.
        let kept = match self.given.first_key_value() {
            Some((first, _)) => engine.events(Csn(first.0.saturating_sub(1)), REMEMBERED).await?,
            None => Vec::new(),
        };
        let kept: BTreeMap<Csn, (Id, RequestNo)> = kept.into_iter().map(|e| (e.csn, (e.client, e.request))).collect();
        let is_lost = |csn: &Csn, who: &(Id, RequestNo)| *csn > last || kept.get(csn).is_some_and(|found| found != who);
        let first_lost = self
            .given
            .iter()
            .find(|(csn, who)| is_lost(csn, who))
            .map(|(csn, _)| *csn);
        let first_lost = first_lost.or_else(|| (after > last).then_some(Csn(last.0 + 1)));
        let after = match first_lost {
            Some(from) => {
                self.ready.push_back(Live::Lost { from, to: after });
                self.given.split_off(&from);
                Csn(from.0 - 1)
            }
            None => after,
        };
        self.after = Some(after);
        // After a backend switch, the log starts out empty, so there may be no later event to reveal the gap.
        if last > after && engine.events(after, 1).await?.is_empty() {
            self.ready.push_back(Live::Gap {
                from: Csn(after.0 + 1),
                to: last,
            });
            self.after = Some(last);
        }
        Ok(())
    }
}

//! A stream of a workspace's events, from any position in the log. Events are neither lost nor repeated, or a record
//! says which ones are missing.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use agentcoord_core::engine::Follower;
use agentcoord_core::ids::{Csn, Id, RequestNo};
use agentcoord_core::record::Event;
use agentcoord_core::{Error, Result, boxed};

use crate::connection::Connection;
use crate::engine::Opened;
use crate::session::CoordinationClient;
use crate::updates::Updates;

/// Events that are read at once.
const PAGE: usize = 500;
/// Number of remembered events; they are compared with the store to detect lost ones.
const REMEMBERED: usize = 4_096;

/// An item of an event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Live {
    /// An event. The numbers are contiguous, except across a [`Live::Gap`] or a [`Live::Lost`].
    Event(Box<Event>),
    /// Events that are missing in this stream because the log no longer has them. The state is in the store.
    Gap {
        /// The first one.
        from: Csn,
        /// The last one.
        to: Csn,
    },
    /// The stream was to begin after an event that the log does not have. The number is from another workspace, or the
    /// store came back without that event. The stream begins at the end of the log.
    Ahead {
        /// The number that was given.
        since: Csn,
        /// The last event of the log.
        last: Csn,
    },
    /// Events that were delivered but are no longer in the store, because it came back without its newest changes.
    /// Their numbers will be used again.
    Lost {
        /// The first one.
        from: Csn,
        /// The last one.
        to: Csn,
    },
}

/// A stream of a workspace's events.
#[derive(Debug)]
pub struct EventStream {
    connection: Connection,
    /// The last event that was delivered or skipped; none: begin with new events.
    after: Option<Csn>,
    ready: VecDeque<Live>,
    /// Client and request number of the last delivered events.
    given: BTreeMap<Csn, (Id, RequestNo)>,
    follower: Option<(u64, Box<dyn Follower>)>,
}

impl CoordinationClient {
    /// Returns a stream of the events after number `since`, or from now on.
    ///
    /// # Errors
    /// `Unavailable` when the engine cannot be reached.
    pub async fn events(&self, since: Option<Csn>) -> Result<Updates<Live>> {
        let mut events = self.connection().events(since);
        events.begin().await?;
        Ok(Updates::of(events, |mut events| async move {
            (events.next().await, events)
        }))
    }
}

impl Connection {
    /// Returns a stream of the events after number `since`, or from now on. It starts with the first
    /// [`EventStream::next`].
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
    /// Starts the stream, so that no event after this call is missed. [`EventStream::next`] does this too.
    ///
    /// # Errors
    /// As [`EventStream::next`].
    pub async fn begin(&mut self) -> Result<()> {
        self.advance(false).await
    }

    /// Returns the next item; waits for it.
    ///
    /// # Errors
    /// `Unavailable` when the engine is unreachable for longer than the connection's patience. Ask again: the stream
    /// continues where it was, on the engine that serves then.
    ///
    /// # Cancel safety
    /// Cancel-safe: nothing is lost.
    pub async fn next(&mut self) -> Result<Live> {
        loop {
            if let Some(live) = self.ready.pop_front() {
                return Ok(live);
            }
            self.advance(true).await?;
        }
    }

    /// Returns the next item if it is known already; does not wait.
    pub fn ready(&mut self) -> Option<Live> {
        self.ready.pop_front()
    }

    /// Follows the engine that serves, waits out short outages and, if `wait` is set, waits for events.
    #[boxed]
    async fn advance(&mut self, wait: bool) -> Result<()> {
        let mut retries = self.connection.retry_limit();
        while let Err(error) = self.attempt(wait).await {
            // The engine that is opened next may lack events that were delivered, so the position is found anew.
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
            // Counted from now: the time spent waiting for events says nothing about the engine.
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
                reason: "another engine or epoch is now in use".to_owned(),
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

    /// Finds the position of the stream on a newly opened engine.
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
        // An event is lost if its number is beyond the log, or now belongs to another event.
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
        // After a switch of the engine the log begins anew, and does not show the missing events.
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

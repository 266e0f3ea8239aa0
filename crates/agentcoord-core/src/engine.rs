//! The interface that a backend implements: running transactions and reading rows.
//!
//! There are two real backends, Redis and SQLite, plus an in-memory one for tests and examples. Everything that users
//! call is implemented once on top of these few methods, in [`crate::store`].

use std::fmt;

use async_trait::async_trait;

use crate::error::Result;
use crate::ids::{Csn, Epoch, Id, Ticket};
use crate::op::Call;
use crate::record::{Event, State};
use crate::string_enum::string_enum;
use crate::table::{Entry, Range, Table};
use crate::time::Reading;

string_enum! {
    /// The kind of backend.
    EngineKind::word {
        /// This process's memory.
        Memory = "memory",
        /// Redis or Valkey.
        Redis = "redis",
        /// The embedded SQLite database.
        Sqlite = "sqlite",
    }
}

/// A backend, which runs each request as one atomic transaction.
#[async_trait]
pub trait Engine: fmt::Debug + Send + Sync + 'static {
    /// Returns which kind of backend this is.
    fn kind(&self) -> EngineKind;

    /// Returns the epoch in which the backend was opened. Calls from any other epoch are refused.
    fn epoch(&self) -> Epoch;

    /// Runs a call as one transaction, and returns its encoded [`Answer`](crate::op::Answer).
    ///
    /// # Errors
    /// Returns `Unavailable` if the transaction definitely didn't happen, or `OutcomeUnknown` if it may have. A refusal
    /// by the rules is a normal response rather than an error.
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome unknown.
    async fn step(&self, call: Call) -> Result<Vec<u8>>;

    /// Waits until every change that has been read so far would survive a power failure, if this backend promises that.
    /// A change can be read before then, so call this before acting on one.
    async fn wait_for_disk(&self) -> Result<()> {
        Ok(())
    }

    /// Returns whether this process already knows that every change up to `csn` is on the disk.
    fn is_on_disk(&self, _csn: Csn) -> bool {
        false
    }

    /// Reads records by key, in the order given.
    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>>;

    /// Reads blobs by name, in the order given.
    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>>;

    /// Reads up to `limit` index entries, in order.
    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>>;

    /// Counts a range's index entries, apart from the first `skip`, up to `limit`.
    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        Ok(self.scan(range, skip + limit).await?.len().saturating_sub(skip))
    }

    /// Reads the shared state and the backend's clocks.
    async fn state(&self) -> Result<(State, Reading)>;

    /// Reads up to `limit` events that follow `after`, oldest first.
    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>>;

    /// Like [`Self::events`], but if there are any `words`, it may leave out the events that contain none of them. The
    /// page's first and last events are always included, so that the caller can see a gap, and where to continue.
    async fn search_events(&self, after: Csn, limit: usize, _words: &[String]) -> Result<Vec<Event>> {
        self.events(after, limit).await
    }
}

/// A notification for waiting callers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wake {
    /// Recheck this ticket (`<client>-<request>`), approval, inbox or thread. See [`Channel::name`].
    Topic(String),
    /// Notifications may have been lost, so recheck everything.
    Everything,
}

/// What a process can subscribe to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Channel {
    /// A client's tickets.
    Client(Id),
    /// An approval, by key.
    Approval(String),
    /// New messages for an address, such as `agent:ada`.
    Inbox(String),
    /// Updates to a thread, by key.
    Thread(String),
    /// The ending or deletion of a task, by key. Only Redis announces it, and it isn't among an event's topics.
    TaskEnded(String),
    /// Like [`Self::TaskEnded`], for any other change to a task.
    TaskChanged(String),
    /// Notifications for the leaders, about work that's due earlier than they expect.
    Leader,
    /// Sessions that have just been bound to a process, by its [scope](crate::agent::ProcessIdentity::scope).
    Bound(String),
}

/// The topic of [`Channel::Leader`].
pub const LEADER: &str = "leader";

impl Channel {
    /// Returns the channel's name. This is its topic or, for a client, the ID that all of its topics start with.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Client(client) => client.to_string(),
            Self::Approval(key) => format!("approval/{key}"),
            Self::Inbox(address) => format!("inbox/{address}"),
            Self::Thread(key) => format!("thread/{key}"),
            Self::TaskEnded(key) => format!("ended/{key}"),
            Self::TaskChanged(key) => format!("changed/{key}"),
            Self::Leader => LEADER.to_owned(),
            Self::Bound(scope) => format!("bound/{scope}"),
        }
    }

    /// Returns the channel that a topic belongs to, or `None` if it isn't a topic.
    #[must_use]
    pub fn from_topic(topic: &str) -> Option<Self> {
        match topic.split_once('/') {
            Some(("approval", key)) => Some(Self::Approval(key.to_owned())),
            Some(("inbox", address)) => Some(Self::Inbox(address.to_owned())),
            Some(("thread", key)) => Some(Self::Thread(key.to_owned())),
            Some(("ended", key)) => Some(Self::TaskEnded(key.to_owned())),
            Some(("changed", key)) => Some(Self::TaskChanged(key.to_owned())),
            Some(("bound", scope)) => Some(Self::Bound(scope.to_owned())),
            Some(_) => None,
            None if topic == LEADER => Some(Self::Leader),
            None => Ticket::from(topic.to_owned()).client().parse().ok().map(Self::Client),
        }
    }
}

/// Returns the topic that notifies a client when a session it registered ends.
#[must_use]
pub fn session_end_topic(session: &str, client: &Id) -> String {
    format!("{client}-{session}")
}

/// A callback that receives wake-ups. It must not block, because it's called from threads that have other work to do.
pub type WakeSink = std::sync::Arc<dyn Fn(Wake) + Send + Sync>;

/// A source of wake-ups. They're only hints: the real state is in the backend, so losing one just causes a bounded
/// delay.
#[async_trait]
pub trait Wakes: fmt::Debug + Send + Sync {
    /// Starts delivering a channel's wake-ups. None that are sent after this returns will be missed.
    async fn subscribe(&self, channel: &Channel) -> Result<()>;

    /// Stops delivering a channel's wake-ups.
    async fn unsubscribe(&self, channel: &Channel) -> Result<()>;
}

/// An event log that can be followed as it grows. Followers add no overhead for other processes.
#[async_trait]
pub trait Feed: fmt::Debug + Send + Sync {
    /// Starts following the log. Events appended from now on will be delivered.
    ///
    /// # Errors
    /// Returns `Unavailable` if the backend is unreachable.
    async fn follow(&self) -> Result<Box<dyn Follower>>;
}

/// A subscription to an event log.
#[async_trait]
pub trait Follower: fmt::Debug + Send {
    /// Returns up to `limit` events that follow `after`, oldest first. Waits for at least one, but returns an empty
    /// list if nothing arrives within a few seconds.
    ///
    /// # Errors
    /// Returns `Unavailable` if the backend is unreachable or the connection was lost. Call [`Feed::follow`] again to
    /// resume.
    ///
    /// # Cancel safety
    /// This method is cancel safe, because the caller tracks its own position in the log.
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>>;
}

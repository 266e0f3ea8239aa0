//! What a follower needs from its connection, which is a layer above it.

use agentcoord_core::engine::Channel;
use agentcoord_core::record::Event;
use agentcoord_core::{Result, Store};
use async_trait::async_trait;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tokio::sync::{oneshot, watch};

use super::search::Wanted;

/// What a follower learns from the event log.
pub(crate) enum Change {
    Event(Box<Event>),
    /// Some events are missing, so anything may have changed.
    Unknown,
}

/// The changes in the event log, from the moment that it was opened.
pub(crate) type Changes = BoxStream<'static, Result<Change>>;

/// A background task that acts on one task's wake-ups, until this is dropped.
pub(crate) type Relay = oneshot::Sender<()>;

/// Looks at a task that may have changed.
pub(crate) type Check = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// A connection that waits out any outage.
#[async_trait]
pub(crate) trait Source: Send + Sync {
    async fn open_store(&self) -> Result<Store>;

    /// Opens the event log, which may skip the events that aren't wanted.
    async fn open_log(&self, wanted: watch::Receiver<Wanted>) -> Result<Changes>;

    fn is_on_redis(&self) -> bool;

    /// Calls `check` once it has subscribed to the channels, after each wake-up, and from time to time.
    fn start_relay(&self, channels: Vec<Channel>, check: Check) -> Relay;
}

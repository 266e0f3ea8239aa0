//! Follows the event log. While any process is following it, each commit writes to a file called the feed.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::{Engine, Feed, Follower};
use agentcoord_core::ids::Csn;
use agentcoord_core::record::Event;
use agentcoord_core::{Error, Result};
use agentcoord_system::locks::LockFile;
use agentcoord_system::watch::{Changes, Noticed};
use async_trait::async_trait;

use crate::error::Fault;
use crate::ipc::signals;
use crate::namespace::Namespace;

/// How long to wait for a notification before reading the log anyway.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The event log of one namespace.
#[derive(Debug)]
pub struct FsFeed {
    namespace: Namespace,
    engine: Arc<dyn Engine>,
}

impl FsFeed {
    /// Creates a feed of the events that `engine` logs in this namespace.
    #[must_use]
    pub fn new(namespace: &Namespace, engine: Arc<dyn Engine>) -> Self {
        Self {
            namespace: namespace.clone(),
            engine,
        }
    }
}

#[async_trait]
impl Feed for FsFeed {
    async fn follow(&self) -> Result<Box<dyn Follower>> {
        let files = self.namespace.files();

        // This must come first, because commits only write to the feed while it has a follower.
        let follower_lock = signals::follow(files)?;
        let changes = Changes::of(&files.feed).map_err(Fault::io("watch", &files.feed))?;

        Ok(Box::new(FsFollower {
            engine: Arc::clone(&self.engine),
            changes,
            _follower_lock: follower_lock,
        }))
    }
}

#[derive(Debug)]
struct FsFollower {
    engine: Arc<dyn Engine>,
    changes: Changes,
    /// Holds the lock that commits test to find out whether anyone is following.
    _follower_lock: LockFile,
}

impl FsFollower {
    async fn wait_for_commit(&self) -> Result<()> {
        let noticed = self.changes.next().await;
        match noticed.map_err(|e| Error::backend("could not watch the event log for changes", e))? {
            Noticed::Writes => Ok(()),
            Noticed::Removed => Err(Error::unavailable("the workspace's files were removed")),
        }
    }
}

#[async_trait]
impl Follower for FsFollower {
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        let deadline = tokio::time::Instant::now() + FALLBACK_POLL_INTERVAL;
        loop {
            let events = self.engine.events(after, limit).await?;
            if !events.is_empty() {
                return Ok(events);
            }

            tokio::select! {
                notified = self.wait_for_commit() => notified?,
                () = tokio::time::sleep_until(deadline) => return self.engine.events(after, limit).await,
            }
        }
    }
}

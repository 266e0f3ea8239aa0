//! Follows the event log for the sake of a few tasks, without downloading the events of all the others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::engine::{Engine, Feed, Follower};
use agentcoord_core::ids::Csn;
use agentcoord_core::record::Event;
use async_trait::async_trait;
use tokio::sync::watch;

use crate::backend::engine::Opened;

/// How often the log is searched without a wake-up. This also limits how much of it is left to search after one.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Which events are wanted from the log. Marking it as changed starts a search.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    /// How many listeners each task has.
    pub(super) listened: HashMap<String, usize>,
    pub(super) everything: bool,
}

impl Wanted {
    pub(super) fn needs_log(&self) -> bool {
        self.everything || !self.listened.is_empty()
    }

    pub(super) fn list_keys(&self) -> Vec<String> {
        self.listened.keys().cloned().collect()
    }

    fn is_covered_by(&self, keys: &[String]) -> bool {
        !self.everything && self.listened.keys().all(|key| keys.contains(key))
    }
}

/// A follower whose pages may skip unwanted events, as those of [`Engine::search_events`] do.
#[derive(Debug)]
pub(crate) struct SearchingFollower {
    engine: Arc<dyn Engine>,
    feed: Arc<dyn Feed>,
    wanted: watch::Receiver<Wanted>,
    /// Only opened once everything is wanted, because it takes another connection.
    whole_log: Option<Box<dyn Follower>>,
    is_caught_up: bool,
}

impl SearchingFollower {
    pub(crate) fn new(opened: &Opened, wanted: watch::Receiver<Wanted>) -> Self {
        Self {
            engine: Arc::clone(opened.store.engine()),
            feed: Arc::clone(&opened.feed),
            wanted,
            whole_log: None,
            is_caught_up: false,
        }
    }
}

#[async_trait]
impl Follower for SearchingFollower {
    async fn next(&mut self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        if std::mem::take(&mut self.is_caught_up) {
            tokio::time::timeout(SEARCH_INTERVAL, self.wanted.changed()).await.ok();
        }

        let wants_everything = self.wanted.borrow_and_update().everything;
        if wants_everything {
            let follower = match &mut self.whole_log {
                Some(follower) => follower,
                None => self.whole_log.insert(self.feed.follow().await?),
            };
            return follower.next(after, limit).await;
        }

        let keys = self.wanted.borrow().list_keys();
        let events = self.engine.search_events(after, limit, &keys).await?;

        // Someone who has joined in the meantime may need the events that were skipped.
        let is_complete = self.wanted.borrow().is_covered_by(&keys);
        if !is_complete {
            return self.engine.events(after, limit).await;
        }

        self.is_caught_up = events.last().is_none_or(|last| last.csn.0 < after.0 + limit as u64);
        Ok(events)
    }
}

//! Gives the follower of tasks its reads, its wake-ups and the event log.

use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::engine::Channel;
use agentcoord_core::{Result, Store};
use agentcoord_fs::ModeEngine;
use agentcoord_system::spawn::spawn;
use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep};

use crate::backend::connection::{
    Change, Changes, Check, Connection, RECHECK_INTERVAL, Relay, Source, Subscription, Wanted,
};
use crate::messaging::events::StreamItem;

/// The shortest time between two checks for a change that nobody has announced.
const MIN_RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Each wait has its own timeout, so the follower that they share waits out any outage.
pub(super) fn make_source(connection: &Connection) -> Arc<dyn Source> {
    Arc::new(connection.waiting_until(None))
}

#[async_trait]
impl Source for Connection {
    async fn open_store(&self) -> Result<Store> {
        self.store().await
    }

    async fn open_log(&self, wanted: watch::Receiver<Wanted>) -> Result<Changes> {
        let mut events = self.events(None).only(wanted);
        events.begin().await?;

        let changes = stream::unfold(events, |mut events| async move {
            let change = events.next().await.map(|item| match item {
                StreamItem::Event(event) => Change::Event(event),
                StreamItem::Gap { .. } | StreamItem::Lost { .. } | StreamItem::Ahead { .. } => Change::Unknown,
            });
            Some((change, events))
        });
        Ok(changes.boxed())
    }

    fn is_on_redis(&self) -> bool {
        let mode = self.host().namespace().mode_word();
        mode.is_some_and(|word| word.engine == ModeEngine::Redis)
    }

    fn start_relay(&self, channels: Vec<Channel>, check: Check) -> Relay {
        let mut subscription = Subscription::owning(self.clone(), channels);
        let (relay, mut dropped) = oneshot::channel();
        let started = Instant::now();

        spawn(async move {
            loop {
                // The previous release's workers announce nothing. A short wait shouldn't take much longer with them.
                let interval = (started.elapsed() / 4).clamp(MIN_RECHECK_INTERVAL, RECHECK_INTERVAL);
                let round = async {
                    if subscription.wait(Some(Instant::now() + interval)).await.is_err() {
                        sleep(interval).await;
                    }
                    check().await;
                };
                tokio::select! {
                    biased;
                    _ = &mut dropped => break,
                    () = round => {}
                }
            }
            subscription.unsubscribe().await;
        });
        relay
    }
}

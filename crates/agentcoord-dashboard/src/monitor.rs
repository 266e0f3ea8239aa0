//! Watches the workspace in the background, for the overview, `/metrics` and `/healthz`.
//!
//! It has its own event stream, because the pages' feed is throttled and may fall far behind.

use std::time::Duration;

use agentcoord::Result;
use agentcoord::backend::Connection;
use agentcoord::core::ids::{Csn, Epoch};
use agentcoord::messaging::{EventStream, StreamItem};
use agentcoord_history::queue::{QueueLoad, QueueStats, read_ready_tasks};
use tokio::sync::watch;

/// The time between two checks of the backend, and before retrying after an error.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// What this server has seen since it started.
#[derive(Default)]
pub(crate) struct Observed {
    pub(crate) queue: QueueStats,
    /// How many events left the log before they could be read.
    pub(crate) missed_events: u64,
    /// The last event that was read or missed.
    position: Csn,
    /// The epoch in which the ready tasks were read, or `None` if they have to be read again.
    loaded_in: Option<Epoch>,
}

impl Observed {
    pub(crate) fn starting_after(position: Csn) -> Self {
        Self {
            position,
            ..Self::default()
        }
    }

    pub(crate) fn has_reached(&self, event: Csn) -> bool {
        self.loaded_in.is_some() && self.position >= event
    }

    fn record_item(&mut self, item: StreamItem) {
        match item {
            StreamItem::Event(event) => {
                self.queue.record_event(&event);
                self.position = event.csn;
            }
            StreamItem::Gap { from, to } => {
                self.missed_events += to.0 - from.0 + 1;
                self.jump_to(to);
            }
            StreamItem::Ahead { last, .. } => self.jump_to(last),
            StreamItem::Lost { from, .. } => self.jump_to(Csn(from.0 - 1)),
        }
    }

    fn jump_to(&mut self, position: Csn) {
        self.position = position;
        self.loaded_in = None;
    }
}

/// Waits a while for the monitor to read an event. After that, its numbers are merely late.
pub(crate) async fn catch_up(observed: &watch::Receiver<Observed>, event: Csn, timeout: Duration) {
    let mut observed = observed.clone();
    drop(tokio::time::timeout(timeout, observed.wait_for(|observed| observed.has_reached(event))).await);
}

/// Keeps `observed` up to date.
pub(crate) async fn follow_queue(connection: &Connection, observed: &watch::Sender<Observed>) -> ! {
    let mut events = connection.events(Some(observed.borrow().position));

    loop {
        match read_next_events(connection, &mut events, observed).await {
            // SQLite's reads never yield, and the server runs on the same task.
            Ok(()) => tokio::task::yield_now().await,
            Err(error) => {
                // A scrape will run into the same error, and report it.
                tracing::debug!(%error, "could not follow the task queue");
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        }
    }
}

async fn read_next_events(
    connection: &Connection,
    events: &mut EventStream,
    observed: &watch::Sender<Observed>,
) -> Result<()> {
    // In a new epoch, tasks may have disappeared without an event.
    let store = connection.store().await?;
    let epoch = Some(store.engine().epoch());
    if observed.borrow().loaded_in != epoch {
        let tasks = read_ready_tasks(&store).await?;
        let load = QueueLoad::read(&store).await?;
        observed.send_modify(|observed| {
            observed.queue.replace_ready_tasks(tasks);
            observed.queue.replace_load(load);
            observed.loaded_in = epoch;
        });
    }

    let first = events.next().await?;
    observed.send_modify(|observed| {
        observed.record_item(first);
        while let Some(item) = events.ready() {
            observed.record_item(item);
        }
    });
    Ok(())
}

/// Publishes whether the backend can be read. Probes only see the result, so they get an immediate response, and can't
/// put any load on the backend.
pub(crate) async fn check_health(connection: &Connection, is_healthy: &watch::Sender<bool>) -> ! {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;

        let read = async { connection.store().await?.state().await };
        is_healthy.send_replace(read.await.is_ok());
    }
}

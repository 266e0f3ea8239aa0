//! Subscribes to the channels of the tasks that are being followed on Redis. On SQLite, or if there are many such
//! tasks, this asks for the whole event log instead.

use std::collections::HashMap;
use std::time::Duration;

use agentcoord_core::Store;
use agentcoord_core::engine::Channel;
use agentcoord_core::record::Image;
use agentcoord_core::table::Table;
use agentcoord_fs::ModeEngine;
use agentcoord_system::spawn::spawn;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep};

use super::command::Command;
use super::graph::Graph;
use super::search::Wanted;
use crate::backend::connection::subscription::Subscription;
use crate::backend::connection::{Connection, RECHECK_INTERVAL};

/// With more tasks in the graph than this, rechecking each of them may cost more than reading the log.
const MAX_AWAITED: usize = 256;
/// With more tasks being listened to than this, a search costs the server more than sending the log.
const MAX_LISTENED: usize = 64;
/// The shortest time between two checks for a change that nobody has announced.
const MIN_RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A background task that acts on one task's wake-ups, until this is dropped.
type Relay = oneshot::Sender<()>;

/// Looks at a task that may have changed.
type Check = Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// The relays of a connection's follower, by their task's short ID.
pub(super) struct Relays {
    connection: Connection,
    commands: UnboundedSender<Command>,
    wanted: watch::Sender<Wanted>,
    awaited: HashMap<String, Relay>,
    listened: HashMap<String, Relay>,
}

impl Relays {
    pub(super) fn new(
        connection: Connection,
        commands: UnboundedSender<Command>,
        wanted: watch::Sender<Wanted>,
    ) -> Self {
        Self {
            connection,
            commands,
            wanted,
            awaited: HashMap::new(),
            listened: HashMap::new(),
        }
    }

    /// Starts and stops relays to match the graph and the listeners. If the log takes over, the graph becomes stale.
    pub(super) fn update(&mut self, graph: &mut Graph, store: &Store) {
        let everything = self.needs_everything(graph);
        let has_switched = self
            .wanted
            .send_if_modified(|wanted| std::mem::replace(&mut wanted.everything, everything) != everything);
        if everything {
            if has_switched {
                self.awaited.clear();
                self.listened.clear();
                graph.mark_all_stale();
            }
            return;
        }

        let mut running = std::mem::take(&mut self.awaited);
        for key in graph.keys() {
            let relay = running.remove(key).unwrap_or_else(|| self.relay_ending(key, store));
            self.awaited.insert(key.clone(), relay);
        }

        let mut running = std::mem::take(&mut self.listened);
        let keys = self.wanted.borrow().list_keys();
        for key in keys {
            let relay = running.remove(&key).unwrap_or_else(|| self.relay_changes(&key));
            self.listened.insert(key, relay);
        }
    }

    fn needs_everything(&self, graph: &Graph) -> bool {
        let wanted = self.wanted.borrow();
        // The limits are lower on the way back, so that a number close to one of them doesn't keep causing switches.
        let divisor = if wanted.everything { 2 } else { 1 };

        !self.is_on_redis()
            || graph.keys().len() > MAX_AWAITED / divisor
            || wanted.listened.len() > MAX_LISTENED / divisor
    }

    fn is_on_redis(&self) -> bool {
        let mode = self.connection.host().namespace().mode_word();
        mode.is_some_and(|word| word.engine == ModeEngine::Redis)
    }

    /// A wait only needs the task's record, so it doesn't read the log at all.
    fn relay_ending(&self, key: &str, store: &Store) -> Relay {
        let channels = vec![Channel::TaskEnded(key.to_owned())];
        let (key, store, commands) = (key.to_owned(), store.clone(), self.commands.clone());

        let read = move || read_task(store.clone(), key.clone(), commands.clone()).boxed();
        self.start_relay(channels, Box::new(read))
    }

    fn relay_changes(&self, key: &str) -> Relay {
        let channels = vec![Channel::TaskChanged(key.to_owned()), Channel::TaskEnded(key.to_owned())];
        let wanted = self.wanted.clone();

        let search = move || {
            wanted.send_modify(|_| {});
            std::future::ready(()).boxed()
        };
        self.start_relay(channels, Box::new(search))
    }

    /// Calls `check` once it has subscribed to the channels, after each wake-up, and from time to time.
    fn start_relay(&self, channels: Vec<Channel>, check: Check) -> Relay {
        let mut subscription = Subscription::owning(self.connection.clone(), channels);
        let (relay, mut dropped) = oneshot::channel();
        let started = Instant::now();

        spawn(async move {
            loop {
                // A worker whose Redis user may not publish announces nothing. A short wait should still be short.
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

/// Reads a task's record for the graph.
async fn read_task(store: Store, key: String, commands: UnboundedSender<Command>) {
    // Without a record, the graph reads the task for itself, and reports any error.
    let records = store.engine().fetch(Table::Task, std::slice::from_ref(&key)).await;
    let record = records.ok().and_then(|mut records| records.pop().flatten());

    let image = Image {
        table: Table::Task,
        key,
        record: record.unwrap_or_default(),
    };
    // If the follower has stopped, so will this relay.
    drop(commands.send(Command::Read(image)));
}

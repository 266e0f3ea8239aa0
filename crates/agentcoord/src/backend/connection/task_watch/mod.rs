//! Notifies waits when their tasks finish, and listeners whenever theirs change. All those on a connection share one
//! follower, which starts with the first of them and stops with the last, or soon after.
//!
//! Every change is in the event log. On Redis, a wake-up on a task's own channel makes a wait read the task's record,
//! and a listener search the log, so that neither downloads other tasks' events. For a wait, a record or an event only
//! says which task to look at again. The exception is a completion, which can't be undone and so needs no second look.

mod command;
mod graph;
mod listeners;
mod relays;
mod search;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use agentcoord_core::op::decode;
use agentcoord_core::record::{Image, TaskRecord};
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Disposition, Error, Result, Store};
use agentcoord_system::spawn::spawn;
use command::Command;
use futures_util::future::try_join;
pub(crate) use graph::TaskState;
use graph::{Graph, Report, WatchId};
use listeners::Listeners;
pub(crate) use listeners::{Notice, TaskChange};
use parking_lot::Mutex;
use relays::Relays;
pub(crate) use search::{SearchingFollower, Wanted};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::{Connection, StreamItem};

/// How many changes are kept for a listener that isn't reading them.
const MAX_QUEUED_NOTICES: usize = 256;

const CANNOT_FOLLOW: &str = "could not follow the event log";

/// A connection's follower, while any wait or listener is using it.
#[derive(Debug, Default)]
pub(crate) struct SharedFollower(Mutex<Weak<Follower>>);

impl Connection {
    /// Watches some tasks until they finish.
    pub(crate) fn watch_tasks(&self, keys: Vec<String>) -> TaskWatch {
        TaskWatch::new(self.join_follower(), keys)
    }

    /// Listens to one task. The listener either gets every change after this call, or is told that it hasn't.
    pub(crate) fn listen_to_task(&self, key: String) -> TaskListener {
        let follower = self.join_follower();
        let (sender, notices) = mpsc::channel(MAX_QUEUED_NOTICES);
        follower
            .wanted
            .send_modify(|wanted| *wanted.listened.entry(key.clone()).or_default() += 1);
        follower.send(Command::Listen(key.clone(), sender));
        TaskListener { follower, key, notices }
    }

    fn join_follower(&self) -> Arc<Follower> {
        let mut shared = self.inner.link.task_follower.0.lock();
        let running = shared.upgrade().filter(|follower| !follower.commands.is_closed());
        // Each wait has its own timeout, so the follower that they share waits out any outage.
        let follower = running.unwrap_or_else(|| Arc::new(Follower::start(self.waiting_until(None))));
        *shared = Arc::downgrade(&follower);
        follower
    }
}

/// The handle of the task that follows the log. Dropping it stops the task.
#[derive(Debug)]
struct Follower {
    commands: UnboundedSender<Command>,
    wanted: watch::Sender<Wanted>,
    /// Why the task has stopped, if it failed.
    failure: Arc<Mutex<Option<Arc<Error>>>>,
    next_watch: AtomicU64,
    task: AbortHandle,
}

impl Follower {
    fn start(connection: Connection) -> Self {
        let wanted = watch::Sender::new(Wanted::default());
        let (commands, mut inbox) = unbounded_channel();
        let failure = Arc::new(Mutex::new(None));

        let task = spawn({
            let commands = commands.clone();
            let failure = Arc::clone(&failure);
            let relays = Relays::new(connection.clone(), commands.clone(), wanted.clone());
            let wanted = wanted.subscribe();
            async move {
                let mut graph = Graph::default();
                let mut listeners = Listeners::default();
                let Err(error) = try_join(
                    follow_log(&connection, wanted, &commands),
                    serve(&connection, relays, &mut graph, &mut listeners, &mut inbox),
                )
                .await;
                // Waits and listeners look for the failure once their channels close, at the end of this block.
                *failure.lock() = Some(Arc::new(error));
            }
        });

        Self {
            commands,
            wanted,
            failure,
            next_watch: AtomicU64::new(0),
            task: task.abort_handle(),
        }
    }

    fn send(&self, command: Command) {
        // If the task has stopped, the watch finds out from its own channel.
        drop(self.commands.send(command));
    }

    /// Returns why the task has stopped, if it has failed.
    fn find_error(&self) -> Option<Error> {
        let error = self.failure.lock().clone()?;
        if error.disposition() == Disposition::Permanent {
            return Some(Error::backend(CANNOT_FOLLOW, error));
        }
        Some(Error::Unavailable {
            reason: CANNOT_FOLLOW.to_owned(),
            source: Some(error.into()),
        })
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Follows the event log whenever something is wanted from it.
async fn follow_log(
    connection: &Connection,
    mut wanted: watch::Receiver<Wanted>,
    commands: &UnboundedSender<Command>,
) -> Result<!> {
    loop {
        wait_for_need(&mut wanted, true).await;
        let forwarding = forward_changes(connection, wanted.clone(), commands);
        tokio::select! {
            failure = forwarding => return failure,
            () = wait_for_need(&mut wanted, false) => {}
        }
    }
}

/// Waits until the log is needed, or until it isn't.
async fn wait_for_need(wanted: &mut watch::Receiver<Wanted>, is_needed: bool) {
    while wanted.borrow_and_update().needs_log() != is_needed {
        // The relays have a sender, and belong to this same task.
        wanted.changed().await.ok();
    }
}

async fn forward_changes(
    connection: &Connection,
    wanted: watch::Receiver<Wanted>,
    commands: &UnboundedSender<Command>,
) -> Result<!> {
    // The receiver belongs to this same task, so it's still there.
    let send = |command| drop(commands.send(command));

    let mut events = connection.events(None).only(wanted);
    events.begin().await?;
    send(Command::Opened);

    loop {
        match events.next().await? {
            StreamItem::Event(event) => TaskChange::list(*event).map(Command::Changed).for_each(send),
            // Some events are missing, so anything may have changed.
            StreamItem::Gap { .. } | StreamItem::Lost { .. } | StreamItem::Ahead { .. } => send(Command::RecheckAll),
        }
    }
}

/// Updates the waits for a task, if it has finished.
fn update_graph(graph: &mut Graph, image: Image) {
    if !graph.contains(&image.key) {
        return;
    }

    match decode::<TaskRecord>(&image.record, &image.key) {
        Ok(record) if record.status == TaskStatus::Completed => graph.end(&image.key, Some(Arc::new(record))),
        Ok(record) if !record.status.is_final() => {}
        // It may have been retried since. A pruned task has an empty image, and reading a damaged record reports that.
        Ok(_) | Err(_) => graph.mark_stale(image.key),
    }
}

/// Applies commands in batches. A batch's reads finish before the next batch starts, so a wait never gets a state that
/// was read before it began.
async fn serve(
    connection: &Connection,
    mut relays: Relays,
    graph: &mut Graph,
    listeners: &mut Listeners,
    inbox: &mut UnboundedReceiver<Command>,
) -> Result<!> {
    let store = connection.store().await?;
    let mut batch = Vec::new();
    loop {
        inbox.recv_many(&mut batch, usize::MAX).await;
        for command in batch.drain(..) {
            match command {
                Command::Watch(watch, keys, reports) => graph.watch(watch, keys, &reports),
                Command::Unwatch(watch, keys) => graph.unwatch(watch, keys),
                Command::Listen(key, listener) => listeners.add(key, listener),
                Command::Unlisten(key) => listeners.remove_closed(&key),
                // Those who were already there may have missed the changes up to here.
                Command::Opened => {
                    listeners.clear();
                    graph.mark_all_stale();
                }
                Command::Changed(change) => {
                    listeners.announce(&change);
                    update_graph(graph, change.image);
                }
                Command::Read(image) => update_graph(graph, image),
                Command::RecheckAll => {
                    listeners.announce_gap();
                    graph.mark_all_stale();
                }
            }
        }

        // The first refresh may find ancestors, which have to be followed too.
        for _ in 0..2 {
            relays.update(graph, &store);
            graph.refresh(&store).await?;
        }
    }
}

/// One wait's interest in some tasks. Each task is reported once, when it has finished or become unreachable.
#[derive(Debug)]
pub(crate) struct TaskWatch {
    follower: Arc<Follower>,
    id: WatchId,
    keys: Vec<String>,
    reports: UnboundedReceiver<Report>,
}

impl TaskWatch {
    fn new(follower: Arc<Follower>, keys: Vec<String>) -> Self {
        let id = WatchId(follower.next_watch.fetch_add(1, Ordering::Relaxed));
        let (sender, reports) = unbounded_channel();
        follower.send(Command::Watch(id, keys.clone(), sender));

        Self {
            follower,
            id,
            keys,
            reports,
        }
    }

    /// Waits until at least one more task has finished. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Vec<Report>> {
        let mut reports = Vec::new();
        if self.reports.recv_many(&mut reports, usize::MAX).await > 0 {
            return Ok(reports);
        }

        let shut_down = || Error::unavailable(format!("{CANNOT_FOLLOW}: the runtime has shut down"));
        Err(self.follower.find_error().unwrap_or_else(shut_down))
    }

    /// Ends the watch. If it's the last one, the follower keeps running `until` then, in case there's another soon.
    pub(crate) fn linger(self, until: impl Future<Output = ()> + Send + 'static) {
        // A single-threaded runtime may stop running its tasks now, and a wait on another runtime would then hang.
        let keeps_running = Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        if keeps_running && Arc::strong_count(&self.follower) == 1 {
            let follower = Arc::clone(&self.follower);
            spawn(async move {
                until.await;
                drop(follower);
            });
        }
    }
}

impl Drop for TaskWatch {
    fn drop(&mut self) {
        let keys = std::mem::take(&mut self.keys);
        self.follower.send(Command::Unwatch(self.id, keys));
    }
}

/// One watcher's interest in the changes to a task.
#[derive(Debug)]
pub(crate) struct TaskListener {
    follower: Arc<Follower>,
    key: String,
    notices: mpsc::Receiver<Notice>,
}

impl TaskListener {
    /// Waits for the next notice. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Notice> {
        match self.notices.recv().await {
            Some(notice) => Ok(notice),
            None => self.follower.find_error().map_or(Ok(Notice::Behind), Err),
        }
    }
}

impl Drop for TaskListener {
    fn drop(&mut self) {
        self.notices.close();
        self.follower.wanted.send_modify(|wanted| {
            let others = wanted.listened.remove(&self.key).unwrap_or(1) - 1;
            if others > 0 {
                wanted.listened.insert(self.key.clone(), others);
            }
        });
        self.follower.send(Command::Unlisten(std::mem::take(&mut self.key)));
    }
}

/// Reads which of these tasks are finished or unreachable right now, without following the log.
pub(crate) async fn ended_tasks(store: &Store, keys: Vec<String>) -> Result<Vec<Report>> {
    let (sender, mut reports) = unbounded_channel();
    let mut graph = Graph::default();
    graph.watch(WatchId(0), keys, &sender);
    graph.refresh(store).await?;

    Ok(std::iter::from_fn(|| reports.try_recv().ok()).collect())
}

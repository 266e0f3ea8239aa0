//! Notifies waits when their tasks finish, and listeners whenever theirs change. All those on a connection share one
//! follower of the event log, which starts with the first of them and stops with the last, or soon after.
//!
//! Workers don't notify anyone when they finish a task, but every change is in the event log. For a wait, an event only
//! says which task to look at again. The exception is a completion, which can't be undone and so needs no second look.

mod graph;
mod listeners;

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use agentcoord_core::op::decode;
use agentcoord_core::record::{Event, TaskRecord};
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Disposition, Error, Result, Store};
use futures_util::TryStreamExt;
use futures_util::future::{BoxFuture, try_join};
use futures_util::stream::BoxStream;
pub(crate) use graph::TaskState;
use graph::{Graph, Report, WatchId};
use listeners::Listeners;
pub(crate) use listeners::{Notice, TaskChange};
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;

/// How many changes are kept for a listener that isn't reading them.
const MAX_QUEUED_NOTICES: usize = 256;

const CANNOT_FOLLOW: &str = "could not follow the event log";

/// What a follower learns from the event log.
pub(crate) enum Change {
    Event(Box<Event>),
    /// Some events are missing, so anything may have changed.
    Unknown,
}

/// Opens the event log and the store. Reads from the store must be at least as recent as the start of the stream.
pub(crate) type OpenLog = BoxFuture<'static, Result<(BoxStream<'static, Result<Change>>, Store)>>;

/// A connection's follower, while any wait or listener is using it.
#[derive(Debug, Default)]
pub(crate) struct SharedFollower(Mutex<Weak<Follower>>);

impl SharedFollower {
    /// Watches some tasks. `open_log` is only used if the follower isn't running already.
    pub(crate) fn watch(&self, keys: Vec<String>, open_log: OpenLog) -> TaskWatch {
        TaskWatch::new(self.join(open_log), keys)
    }

    /// Listens to one task. The listener either gets every change after this call, or is told that it hasn't.
    pub(crate) fn listen(&self, key: String, open_log: OpenLog) -> TaskListener {
        let follower = self.join(open_log);
        let (sender, notices) = mpsc::channel(MAX_QUEUED_NOTICES);
        follower.send(Command::Listen(key.clone(), sender));
        TaskListener { follower, key, notices }
    }

    fn join(&self, open_log: OpenLog) -> Arc<Follower> {
        let mut shared = self.0.lock();
        let running = shared.upgrade().filter(|follower| !follower.commands.is_closed());
        let follower = running.unwrap_or_else(|| Arc::new(Follower::start(open_log)));
        *shared = Arc::downgrade(&follower);
        follower
    }
}

/// The handle of the task that follows the log. Dropping it stops the task.
#[derive(Debug)]
struct Follower {
    commands: UnboundedSender<Command>,
    /// Why the task has stopped, if it failed.
    failure: Arc<Mutex<Option<Arc<Error>>>>,
    next_watch: AtomicU64,
    task: AbortHandle,
}

#[derive(Debug)]
enum Command {
    Watch(WatchId, Vec<String>, UnboundedSender<Report>),
    Unwatch(WatchId, Vec<String>),
    Listen(String, mpsc::Sender<Notice>),
    Unlisten(String),
    /// The log is being followed from here on.
    Opened,
    Changed(TaskChange),
    /// Events are missing.
    RecheckAll,
}

impl Follower {
    fn start(open_log: OpenLog) -> Self {
        let (commands, mut inbox) = unbounded_channel();
        let failure = Arc::new(Mutex::new(None));

        let task = tokio::spawn({
            let commands = commands.clone();
            let failure = Arc::clone(&failure);
            async move {
                let mut graph = Graph::default();
                let mut listeners = Listeners::default();
                let Err(error) = follow(open_log, &mut graph, &mut listeners, &commands, &mut inbox).await;
                // Waits and listeners look for the failure once their channels close, at the end of this block.
                *failure.lock() = Some(Arc::new(error));
            }
        });

        Self {
            commands,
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

async fn follow(
    open_log: OpenLog,
    graph: &mut Graph,
    listeners: &mut Listeners,
    commands: &UnboundedSender<Command>,
    inbox: &mut UnboundedReceiver<Command>,
) -> Result<Infallible> {
    let (changes, store) = open_log.await?;
    let (never, _) = try_join(
        forward_changes(changes, commands),
        serve(&store, graph, listeners, inbox),
    )
    .await?;
    Ok(never)
}

async fn forward_changes(
    mut changes: BoxStream<'static, Result<Change>>,
    commands: &UnboundedSender<Command>,
) -> Result<Infallible> {
    // The receiver belongs to this same task, so it's still there.
    let send = |command| drop(commands.send(command));

    send(Command::Opened);
    while let Some(change) = changes.try_next().await? {
        match change {
            Change::Event(event) => TaskChange::list(*event).map(Command::Changed).for_each(send),
            Change::Unknown => send(Command::RecheckAll),
        }
    }
    Err(Error::unavailable("the event stream has ended"))
}

/// Updates the waits for a task, if it has finished.
fn update_graph(graph: &mut Graph, TaskChange { image, .. }: TaskChange) {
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
    store: &Store,
    graph: &mut Graph,
    listeners: &mut Listeners,
    inbox: &mut UnboundedReceiver<Command>,
) -> Result<Infallible> {
    let mut batch = Vec::new();
    loop {
        inbox.recv_many(&mut batch, usize::MAX).await;
        for command in batch.drain(..) {
            match command {
                Command::Watch(watch, keys, reports) => graph.watch(watch, keys, &reports),
                Command::Unwatch(watch, keys) => graph.unwatch(watch, keys),
                Command::Listen(key, listener) => listeners.add(key, listener),
                Command::Unlisten(key) => listeners.remove_closed(&key),
                // Those who were already listening may have missed the changes up to here.
                Command::Opened => listeners.clear(),
                Command::Changed(change) => {
                    listeners.announce(&change);
                    update_graph(graph, change);
                }
                Command::RecheckAll => {
                    listeners.announce_gap();
                    graph.mark_all_stale();
                }
            }
        }
        graph.refresh(store).await?;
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
            tokio::spawn(async move {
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

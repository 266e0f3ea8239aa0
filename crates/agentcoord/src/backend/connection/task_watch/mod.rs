//! Notifies waits when their tasks finish. All the waits on a connection share one follower of the event log, which
//! starts with the first wait and stops with the last.
//!
//! Workers don't notify anyone when they finish a task, but every change is in the event log. An event only says which
//! task to look at again. The exception is a completion, which can't be undone and so needs no second look.

mod graph;

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use agentcoord_core::op::decode;
use agentcoord_core::record::{Image, TaskRecord};
use agentcoord_core::table::Table;
use agentcoord_core::task::TaskStatus;
use agentcoord_core::{Disposition, Error, Result, Store};
use futures_util::TryStreamExt;
use futures_util::future::{BoxFuture, try_join};
use futures_util::stream::BoxStream;
pub(crate) use graph::TaskState;
use graph::{Graph, Report, WatchId};
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;

/// What a follower learns from the event log.
pub(crate) enum Change {
    Records(Vec<Image>),
    /// Some events are missing, so anything may have changed.
    Unknown,
}

/// Opens the event log and the store. Reads from the store must be at least as recent as the start of the stream.
pub(crate) type OpenLog = BoxFuture<'static, Result<(BoxStream<'static, Result<Change>>, Store)>>;

/// A connection's follower, while any wait is using it.
#[derive(Debug, Default)]
pub(crate) struct SharedFollower(Mutex<Weak<Follower>>);

impl SharedFollower {
    /// Watches some tasks. `open_log` is only used if no other wait is following the log already.
    pub(crate) fn watch(&self, keys: Vec<String>, open_log: OpenLog) -> TaskWatch {
        let mut shared = self.0.lock();
        let running = shared.upgrade().filter(|follower| !follower.commands.is_closed());
        let follower = running.unwrap_or_else(|| Arc::new(Follower::start(open_log)));
        *shared = Arc::downgrade(&follower);

        TaskWatch::new(follower, keys)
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
    Completed(String, Arc<TaskRecord>),
    /// A task failed, was cancelled or was pruned. It may have been retried since.
    Recheck(String),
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
                let Err(error) = follow(open_log, &mut graph, &commands, &mut inbox).await;
                // The waits look for the failure once their channels close, which is when the graph is dropped.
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
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn follow(
    open_log: OpenLog,
    graph: &mut Graph,
    commands: &UnboundedSender<Command>,
    inbox: &mut UnboundedReceiver<Command>,
) -> Result<Infallible> {
    let (changes, store) = open_log.await?;
    let (never, _) = try_join(forward_endings(changes, commands), serve(&store, graph, inbox)).await?;
    Ok(never)
}

async fn forward_endings(
    mut changes: BoxStream<'static, Result<Change>>,
    commands: &UnboundedSender<Command>,
) -> Result<Infallible> {
    while let Some(change) = changes.try_next().await? {
        let pending = match change {
            Change::Records(images) => images.into_iter().filter_map(command_for_image).collect(),
            Change::Unknown => vec![Command::RecheckAll],
        };
        for command in pending {
            // The receiver belongs to this same task, so it's still there.
            drop(commands.send(command));
        }
    }
    Err(Error::unavailable("the event stream has ended"))
}

/// Returns what to do about a changed record, if it's a task that has finished.
fn command_for_image(image: Image) -> Option<Command> {
    if image.table != Table::Task {
        return None;
    }

    match decode::<TaskRecord>(&image.record, &image.key) {
        Ok(record) if record.status == TaskStatus::Completed => Some(Command::Completed(image.key, Arc::new(record))),
        Ok(record) if !record.status.is_final() => None,
        // A pruned task has an empty image. If a record is damaged instead, reading it reports that.
        Ok(_) | Err(_) => Some(Command::Recheck(image.key)),
    }
}

/// Applies commands in batches. A batch's reads finish before the next batch starts, so a wait never gets a state that
/// was read before it began.
async fn serve(store: &Store, graph: &mut Graph, inbox: &mut UnboundedReceiver<Command>) -> Result<Infallible> {
    let mut batch = Vec::new();
    loop {
        inbox.recv_many(&mut batch, usize::MAX).await;
        for command in batch.drain(..) {
            match command {
                Command::Watch(watch, keys, reports) => graph.watch(watch, keys, &reports),
                Command::Unwatch(watch, keys) => graph.unwatch(watch, keys),
                Command::Completed(key, record) => graph.end(&key, Some(record)),
                Command::Recheck(key) => graph.mark_stale(key),
                Command::RecheckAll => graph.mark_all_stale(),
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

        let reason = "could not follow the event log";
        Err(match self.follower.failure.lock().clone() {
            Some(error) if error.disposition() == Disposition::Permanent => Error::backend(reason, error),
            Some(error) => Error::Unavailable {
                reason: reason.to_owned(),
                source: Some(error.into()),
            },
            None => Error::unavailable(format!("{reason}: the runtime has shut down")),
        })
    }
}

impl Drop for TaskWatch {
    fn drop(&mut self) {
        let keys = std::mem::take(&mut self.keys);
        self.follower.send(Command::Unwatch(self.id, keys));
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

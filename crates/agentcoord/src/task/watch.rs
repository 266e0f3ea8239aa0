//! Follows one task until it finishes.
//!
//! A client's watchers share one follower of the event log. A program may stop polling a watcher at any time, so the
//! follower drops one that falls behind, which then reads the log for itself.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use agentcoord_core::ids::{Csn, Id, IdPrefix};
use agentcoord_core::op::decode;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{Task as TaskInfo, TaskStatus};
use agentcoord_core::time::LeaseClock;
use agentcoord_core::{Result, Store, boxed};
use futures_util::{Stream, StreamExt};

use crate::backend::connection::{Connection, Notice, TaskChange, TaskListener};
use crate::messaging::updates::Updates;
use crate::session::{CloseSignal, CoordinationClient};

/// How many events a watcher that has fallen behind reads at a time.
const EVENT_PAGE_SIZE: u64 = 500;

impl CoordinationClient {
    /// Returns a stream of a task's current state, followed by each progress note and change until it finishes. Each
    /// item has the latest [state](crate::Task::set_state) that the handler has set.
    ///
    /// If part of the event log is missing, as it may be after a failover, the stream skips to the current state. All
    /// of a client's watchers share one follower of the log, and a slow one doesn't hold up the others.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let created = coord.create_task("Build the site").await?;
    /// let mut watch = coord.watch_task(created.id()).await?;
    /// # coord.worker([]).until_empty().run(async |_| Ok(())).await?;
    ///
    /// while let Some(task) = watch.next().await? {
    ///     println!("{}: {}", task.status.word(), task.note.as_deref().unwrap_or_default());
    /// }
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `NotFound`, `Invalid` or `Ambiguous` for a bad ID, or `Unavailable` if the backend is unreachable.
    pub async fn watch_task(&self, id: impl AsRef<str>) -> Result<TaskWatch> {
        let id = IdPrefix::parse("id", id.as_ref())?;
        let watcher = Watcher::start(self.connection(), &id).await?;

        let next = |(mut watcher, mut closing): (Watcher, CloseSignal)| async move {
            let task = closing.run_until_closed(watcher.next()).await;
            (task.unwrap_or_else(|| Err(closing.error())), (watcher, closing))
        };
        Ok(TaskWatch {
            updates: Some(Updates::new(self, (watcher, self.close_signal()), next)),
        })
    }
}

/// A [`Stream`] of a task's states, which ends after the task has finished. It waits out any outage.
#[derive(Debug)]
pub struct TaskWatch {
    /// `None` once the stream has ended.
    updates: Option<Updates<TaskInfo>>,
}

impl TaskWatch {
    /// Waits for the task's next state. Returns `None` after the one in which it finished.
    ///
    /// # Errors
    /// `Stale` if the session is closed, or `NotFound` if the task has disappeared. An error ends the stream.
    ///
    /// # Cancel safety
    /// This method is cancel safe. No states are lost if you drop the future.
    pub async fn next(&mut self) -> Result<Option<TaskInfo>> {
        let _call = self.updates.as_ref().and_then(Updates::begin_call);
        StreamExt::next(self).await.transpose()
    }
}

impl Stream for TaskWatch {
    type Item = Result<TaskInfo>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(updates) = &mut self.updates else {
            return Poll::Ready(None);
        };

        let item = ready!(updates.poll_next_unpin(context));
        if !matches!(&item, Some(Ok(task)) if !task.status.is_final()) {
            self.updates = None;
        }
        Poll::Ready(item)
    }
}

/// A task as of one event.
struct Snapshot {
    task: TaskInfo,
    csn: Csn,
    /// Converts the deadlines in events to wall time.
    clock: LeaseClock,
}

impl Snapshot {
    #[boxed]
    async fn read(store: &Store, id: &IdPrefix) -> Result<Self> {
        loop {
            let before = store.state().await?;
            let task = store.tasks().find(id).await?;
            let after = store.state().await?;

            // The task was read somewhere between these events, so apply them all to make sure that none is missed.
            let Some(changes) = read_changes(store, &task.key, before.csn, after.csn).await? else {
                continue;
            };
            let mut snapshot = Self {
                task,
                csn: before.csn,
                clock: after.clock,
            };
            for change in &changes {
                snapshot.apply(change)?;
            }
            snapshot.csn = after.csn;
            return Ok(snapshot);
        }
    }

    /// Applies a change, unless it's already included. Returns whether it's worth reporting.
    fn apply(&mut self, change: &TaskChange) -> Result<bool> {
        let image = &change.image;
        // An empty image is a deletion, which only comes after the task has finished.
        if change.csn <= self.csn || image.record.is_empty() {
            return Ok(false);
        }
        let record: TaskRecord = decode(&image.record, &image.key)?;

        // A handler may send the same note twice in a row.
        let is_note = change.is_report && record.status == TaskStatus::InProgress;
        let task = TaskInfo::from_record(image.key.clone(), record, &self.clock);
        let is_news = is_note || !looks_the_same(&self.task, &task.record);

        self.csn = change.csn;
        self.task = task;
        Ok(is_news)
    }
}

/// Reads a task's changes in the events after `after`, up to `last`. Returns `None` if the log no longer has them all.
async fn read_changes(store: &Store, key: &str, after: Csn, last: Csn) -> Result<Option<VecDeque<TaskChange>>> {
    if last <= after {
        return Ok(Some(VecDeque::new()));
    }

    let count = usize::try_from(last.0 - after.0).unwrap_or(usize::MAX);
    let events = store.engine().search_events(after, count, &[key.to_owned()]).await?;
    if events.first().is_none_or(|event| event.csn.0 != after.0 + 1) {
        return Ok(None);
    }

    let changes = events.into_iter().flat_map(TaskChange::list);
    Ok(Some(changes.filter(|change| change.image.key == key).collect()))
}

struct Watcher {
    connection: Connection,
    listener: TaskListener,
    latest: Snapshot,
    is_reported: bool,
    /// The last state that has been read, and its ID.
    state: (Option<Id>, Option<String>),
    /// What comes before the listener's notices, if the watcher has fallen behind.
    backlog: Option<Backlog>,
}

/// The part of the log that a watcher has to read for itself.
struct Backlog {
    changes: VecDeque<TaskChange>,
    /// The last event that has been read.
    read_up_to: Csn,
    /// The last event that the listener may have missed.
    last: Csn,
}

impl Watcher {
    #[boxed]
    async fn start(connection: &Connection, id: &IdPrefix) -> Result<Self> {
        let store = connection.store().await?;
        let task = store.tasks().find(id).await?;

        // Listen before taking the snapshot, so that no change falls in between.
        let listener = connection.listen_to_task(task.key.clone());
        Ok(Self {
            latest: Snapshot::read(&store, &IdPrefix::from(&task.id)).await?,
            connection: connection.waiting_until(None),
            listener,
            is_reported: false,
            state: (None, None),
            backlog: None,
        })
    }

    #[boxed]
    async fn next(&mut self) -> Result<TaskInfo> {
        while self.is_reported {
            if let Some(backlog) = self.backlog.take() {
                self.catch_up(backlog).await?;
                continue;
            }

            match self.listener.next().await? {
                Notice::Changed(change) => self.is_reported = !self.latest.apply(&change)?,
                Notice::Behind => self.listen_again().await?,
                Notice::Gap => self.skip_to_present().await?,
            }
        }

        if self.latest.task.status.is_final() {
            self.connection.store().await?.engine().wait_for_disk().await?;
        }
        let mut task = self.latest.task.clone();
        if task.state_id != self.state.0 {
            // If the handler has replaced it since, the watcher gets the newer one early.
            let state = self.connection.store().await?.latest_task_state(&task).await?;
            self.state = (task.state_id.clone(), state);
        }
        task.state.clone_from(&self.state.1);

        self.is_reported = true;
        Ok(task)
    }

    async fn listen_again(&mut self) -> Result<()> {
        self.listener = self.connection.listen_to_task(self.latest.task.key.clone());
        self.backlog = Some(Backlog {
            changes: VecDeque::new(),
            read_up_to: self.latest.csn,
            last: self.connection.store().await?.state().await?.csn,
        });
        Ok(())
    }

    /// Applies the backlog's next change, or reads its next page.
    #[boxed]
    async fn catch_up(&mut self, mut backlog: Backlog) -> Result<()> {
        if let Some(change) = backlog.changes.pop_front() {
            self.is_reported = !self.latest.apply(&change)?;
            self.backlog = Some(backlog);
            return Ok(());
        }
        if backlog.read_up_to >= backlog.last {
            return self.check_for_rollback(backlog.last).await;
        }

        let store = self.connection.store().await?;
        let page_end = backlog.last.min(Csn(backlog.read_up_to.0 + EVENT_PAGE_SIZE));
        let Some(changes) = read_changes(&store, &self.latest.task.key, backlog.read_up_to, page_end).await? else {
            return self.skip_to_present().await;
        };
        self.backlog = Some(Backlog {
            changes,
            read_up_to: page_end,
            ..backlog
        });
        Ok(())
    }

    /// Starts over if the backend has lost events while the watcher wasn't listening, and so couldn't be told.
    async fn check_for_rollback(&mut self, caught_up_to: Csn) -> Result<()> {
        let store = self.connection.store().await?;
        let current = self.read_snapshot().await?;
        let Some(later) = read_changes(&store, &current.task.key, caught_up_to, current.csn).await? else {
            return self.skip_to_present().await;
        };

        // Any later change is on its way to the listener, and has the whole record.
        if later.is_empty() || current.csn < self.latest.csn {
            self.adopt(current);
        }
        Ok(())
    }

    async fn skip_to_present(&mut self) -> Result<()> {
        let current = self.read_snapshot().await?;
        self.adopt(current);
        Ok(())
    }

    async fn read_snapshot(&self) -> Result<Snapshot> {
        let store = self.connection.store().await?;
        Snapshot::read(&store, &IdPrefix::from(&self.latest.task.id)).await
    }

    fn adopt(&mut self, current: Snapshot) {
        self.is_reported = looks_the_same(&self.latest.task, &current.task);
        self.latest = current;
    }
}

/// Compares two states of a task, ignoring bookkeeping such as a renewed lease or a recheck of a wait.
fn looks_the_same(before: &TaskRecord, after: &TaskRecord) -> bool {
    let visible = |record: &TaskRecord| TaskRecord {
        claimed_at: None,
        deadline: None,
        offer: None,
        search: None,
        retry_at: None,
        dependents_due: None,
        passed_over: None,
        retry_wall: None,
        ready_since: None,
        input_id: None,
        is_unclaimed: None,
        predecessor: None,
        successor: None,
        superseded_by: None,
        has_dependents: None,
        has_history: None,
        wait_topics: None,
        messages_sent: None,
        is_chat: None,
        unread: None,
        last_cleanup: None,
        stopping: None,
        holds_group: None,
        ..record.clone()
    };
    visible(before) == visible(after)
}

//! Follows one task until it finishes.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use agentcoord_core::ids::IdPrefix;
use agentcoord_core::op::{Verb, decode};
use agentcoord_core::record::{Event, Image, TaskRecord};
use agentcoord_core::table::Table;
use agentcoord_core::task::{ProgressTask, Task as TaskInfo, TaskStatus};
use agentcoord_core::time::LeaseClock;
use agentcoord_core::{Result, boxed};
use futures_util::{Stream, StreamExt};

use crate::backend::connection::Connection;
use crate::messaging::events::{EventStream, StreamItem};
use crate::messaging::updates::Updates;
use crate::session::{CloseSignal, CoordinationClient};

impl CoordinationClient {
    /// Returns a stream of a task's current state, followed by each progress note and change until it finishes.
    ///
    /// If part of the event log is missing, as it may be after a failover, the stream skips to the current state.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::TempWorkspace::new()?.session("amber").await?;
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
        let watcher = Watcher::start(self.connection().waiting_until(None), self.connection(), &id).await?;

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

struct Watcher {
    connection: Connection,
    events: EventStream,
    /// Converts the deadlines in events to wall time.
    clock: LeaseClock,
    latest: TaskInfo,
    is_reported: bool,
}

impl Watcher {
    /// Reads a task through `reader`, and follows the events that come after that state.
    #[boxed]
    async fn start(connection: Connection, reader: &Connection, id: &IdPrefix) -> Result<Self> {
        let store = reader.store().await?;
        let before = store.state().await?;
        let latest = store.tasks().find(id).await?;
        let after = store.state().await?;

        let mut watcher = Self {
            events: connection.events(Some(after.csn)),
            connection,
            clock: after.clock,
            latest,
            is_reported: false,
        };

        // The task was read somewhere between these events, so apply them all to make sure that none is missed.
        if after.csn > before.csn {
            let count = usize::try_from(after.csn.0 - before.csn.0).unwrap_or(usize::MAX);
            let events = store.events(before.csn, count).await?;
            if events.first().is_none_or(|event| event.csn.0 != before.csn.0 + 1) {
                return Self::start(watcher.connection, reader, id).await;
            }
            for event in &events {
                watcher.apply(event)?;
            }
        }
        Ok(watcher)
    }

    #[boxed]
    async fn next(&mut self) -> Result<TaskInfo> {
        while self.is_reported {
            match self.events.next().await? {
                StreamItem::Event(event) => self.apply(&event)?,
                StreamItem::Gap { .. } | StreamItem::Lost { .. } | StreamItem::Ahead { .. } => {
                    let id = IdPrefix::from(&self.latest.id);
                    let current = Self::start(self.connection.clone(), &self.connection, &id).await?;
                    let is_reported = looks_the_same(&self.latest, &current.latest);
                    *self = Self { is_reported, ..current };
                }
            }
        }

        self.is_reported = true;
        Ok(self.latest.clone())
    }

    fn apply(&mut self, event: &Event) -> Result<()> {
        // An empty image is a deletion, which only comes after the task has finished.
        let is_new_state =
            |image: &&Image| image.table == Table::Task && image.key == self.latest.key && !image.record.is_empty();
        let Some(image) = event.images.iter().find(is_new_state) else {
            return Ok(());
        };
        let record: TaskRecord = decode(&image.record, &image.key)?;

        // A handler may send the same note twice in a row.
        let is_note = event.verb == ProgressTask::NAME && record.status == TaskStatus::InProgress;
        if is_note || !looks_the_same(&self.latest, &record) {
            self.is_reported = false;
        }

        self.latest = TaskInfo {
            key: image.key.clone(),
            deadline_at: record.deadline.map(|at| self.clock.wall_at(at)),
            next_attempt_at: record.retry_at.map(|at| self.clock.wall_at(at)),
            stranded: false,
            record,
        };
        Ok(())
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
        ..record.clone()
    };
    visible(before) == visible(after)
}

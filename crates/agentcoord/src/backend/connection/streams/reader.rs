//! Follows a task's stream. All of a process's readers share its connection to the backend.

use std::fmt;
use std::time::Duration;

use agentcoord_core::ids::Id;
use agentcoord_core::task::{Task, TaskStatus};
use agentcoord_core::{Result, boxed, stream};
use agentcoord_system::spawn::spawn_on;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::storage::next_id;
use crate::backend::connection::stream_pages::chunk::Chunk;
use crate::backend::connection::stream_pages::page::{LOST, START};
use crate::backend::connection::stream_pages::position::Position;
use crate::backend::connection::subscription::Subscription;
use crate::backend::connection::task_watch::ended_tasks;
use crate::backend::connection::{Connection, RECHECK_INTERVAL};

/// SQLite doesn't announce pages, so readers poll: often while they're arriving, and less often once they've stopped.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Redis doesn't announce a task's end, so a reader checks once the stream has been quiet for this long.
const QUIET_DURING_RUN: Duration = Duration::from_millis(250);
const QUIET_AFTER_RUN: Duration = Duration::from_millis(20);

/// Reads a task's stream in batches.
pub struct StreamReader {
    connection: Connection,
    key: String,
    id: Id,
    position: Position,
    /// When the latest page was read, and whether it was the last of its run.
    last_page_at: Instant,
    is_run_over: bool,
    /// Whether a read has ever come back empty. Until then, there's no point in waiting.
    has_caught_up: bool,
    has_ended: bool,
    subscription: Option<(Subscription<'static>, Handle)>,
}

impl fmt::Debug for StreamReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamReader")
            .field("task", &self.key)
            .finish_non_exhaustive()
    }
}

impl StreamReader {
    /// Prepares to read a task's stream from its start.
    #[must_use]
    pub fn new(connection: Connection, task: &Task) -> Self {
        Self {
            connection,
            key: task.key.clone(),
            id: task.id.clone(),
            position: Position::default(),
            last_page_at: Instant::now(),
            is_run_over: false,
            has_caught_up: false,
            has_ended: false,
            subscription: None,
        }
    }

    pub(crate) fn skip_to(&mut self, cursor: &str) -> Result<()> {
        self.position = Position::parse(cursor)?;
        Ok(())
    }

    /// Waits for more chunks. Returns none once the task has finished.
    #[boxed]
    pub(crate) async fn wait_for_chunks(&mut self) -> Result<Vec<Chunk>> {
        while !self.has_ended {
            if self.has_caught_up {
                self.wait().await?;
            }
            let chunks = self.read_new_chunks().await?;
            if !chunks.is_empty() {
                return Ok(chunks);
            }
        }
        Ok(Vec::new())
    }

    /// Returns the chunks that have been stored since the last call, without waiting for any.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable. The next call then continues from the same place.
    #[boxed]
    pub async fn read_new_chunks(&mut self) -> Result<Vec<Chunk>> {
        loop {
            let Position {
                page, is_inside_page, ..
            } = self.position;
            let first = if is_inside_page { page } else { next_id(page) };
            let pages = self.connection.read_pages_from(&self.key, first).await?;

            if !self.position.leads_to(pages.first()) {
                return self.start_over().await;
            }
            if let Some(last) = pages.last() {
                self.last_page_at = Instant::now();
                self.is_run_over = last.is_closing;
                return Ok(self.position.advance(&pages));
            }
            if let Some(chunks) = self.explain_silence().await? {
                self.has_caught_up = true;
                return Ok(chunks);
            }
        }
    }

    /// Finds out whether the task has ended, or its pages are lost. Returns `None` if a page has just arrived.
    async fn explain_silence(&mut self) -> Result<Option<Vec<Chunk>>> {
        // The order matters: a page is stored before the call log mentions it, and before its task finishes.
        let store = self.connection.store().await?;
        let task = store
            .task_records(std::slice::from_ref(&self.key))
            .await?
            .pop()
            .flatten();
        let current = self.position.page;
        let has_unread_stream = current == START && store.call_log(&self.id).await?.has_stream;
        let last = self.connection.read_last_page(&self.key).await?.map(|page| page.id);

        let is_claimed = task.as_ref().is_some_and(|task| task.token.is_some());
        let chunks = match last {
            Some(last) if last > current => return Ok(None),
            Some(last) if last == current => Vec::new(),
            None if has_unread_stream => vec![self.position.skip_lost_pages()],
            None if current == START || current == LOST => Vec::new(),
            // The worker's next page may well follow on from the last one that was read.
            _ if is_claimed => Vec::new(),
            _ => return self.start_over().await.map(Some),
        };
        self.has_ended = match task.map(|task| task.status) {
            // It may depend on a task that didn't complete.
            Some(TaskStatus::Blocked) if chunks.is_empty() => {
                !ended_tasks(&store, vec![self.key.clone()]).await?.is_empty()
            }
            status => status.is_none_or(TaskStatus::is_final),
        };
        Ok(Some(chunks))
    }

    async fn start_over(&mut self) -> Result<Vec<Chunk>> {
        let pages = self.connection.read_pages_from(&self.key, START).await?;
        Ok(self.position.start_over(&pages))
    }

    async fn wait(&mut self) -> Result<()> {
        let quiet = self.last_page_at.elapsed();
        if !self.connection.was_on_redis() {
            tokio::time::sleep((quiet / 8).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)).await;
            return Ok(());
        }

        let shortest = if self.is_run_over {
            QUIET_AFTER_RUN
        } else {
            QUIET_DURING_RUN
        };
        let next_check = Instant::now() + quiet.clamp(shortest, RECHECK_INTERVAL);
        let (subscription, _) = self.subscription.get_or_insert_with(|| {
            let subscription = Subscription::owning(self.connection.clone(), [stream::channel(&self.key)]);
            (subscription, Handle::current())
        });
        subscription.wait(Some(next_check)).await
    }
}

impl Drop for StreamReader {
    fn drop(&mut self) {
        // A web server reads many streams over one connection, so their subscriptions would pile up.
        if let Some((subscription, runtime)) = self.subscription.take() {
            spawn_on(&runtime, subscription.unsubscribe());
        }
    }
}

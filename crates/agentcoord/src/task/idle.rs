//! Waits until the task queue is idle, or has no more work in store for a worker.

use std::pin::pin;
use std::time::Duration;

use agentcoord_core::agent::can_claim;
use agentcoord_core::ids::Id;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::table::Counts;
use agentcoord_core::task::{Hold, TaskFilter, TaskStatus};
use agentcoord_core::{Result, Store};
use futures_util::FutureExt;

use crate::backend::connection::Connection;

/// How long a worker waits before it says what for. Short waits between a pipeline's stages aren't worth a line.
const NOTICE_DELAY: Duration = Duration::from_secs(2);
/// How many scheduled tasks are read at once. The first one is usually a match.
const PAGE_SIZE: usize = 64;

#[doc(hidden)]
impl Connection {
    /// Waits until no task is claimed or scheduled, and returns the counts at that moment. From then on, no task can
    /// become ready unless a pending one is claimed or a new one is added. The claims of session `except` are ignored.
    ///
    /// # Errors
    /// `Unavailable` if the event log can't be followed.
    pub async fn wait_for_idle_queue(&self, except: Option<&Id>) -> Result<Counts> {
        // Subscribe before reading the queue, so that no change is missed in between.
        let mut events = self.events(None);
        events.begin().await?;

        loop {
            // An unavailable backend says nothing about the queue, so we keep waiting.
            if let Ok(Some(counts)) = self.read_counts_if_idle(except).await {
                return Ok(counts);
            }

            // Wait for a change, and skip any others that have arrived, since one read covers them all.
            events.next().await?;
            while events.ready().is_some() {}
        }
    }

    /// Waits until no task is claimed, and no task that `session` could claim with `tags` can still become ready.
    pub(crate) async fn wait_until_done(&self, session: &Id, tags: &[String]) -> Result<()> {
        let mut events = self.events(None);
        events.begin().await?;
        // The timer is fused, so the notice appears only once.
        let mut notice = pin!(tokio::time::sleep(NOTICE_DELAY).fuse());

        loop {
            let awaited = match self.describe_awaited_work(session, tags).await {
                Ok(None) => return Ok(()),
                Ok(Some(awaited)) => awaited,
                Err(error) => format!("the backend: {error}"),
            };

            tokio::select! {
                event = events.next() => drop(event?),
                () = &mut notice => tracing::warn!("the worker is waiting for {awaited}"),
            }
            while events.ready().is_some() {}
        }
    }

    /// Describes what the worker still has to wait for, or returns `None` if it's done.
    async fn describe_awaited_work(&self, session: &Id, tags: &[String]) -> Result<Option<String>> {
        let store = self.store().await?;
        let describe_claims = || Some("the tasks that other agents have claimed".to_owned());
        let mut counts = store.state().await?.counts;
        if has_claims(&counts) {
            return Ok(describe_claims());
        }
        if counts.scheduled == 0 && counts.blocked == 0 {
            return Ok(None);
        }

        let session = store.session(session).await?;
        let capabilities = session.and_then(|session| session.capabilities).unwrap_or_default();
        let is_own = |task: &TaskRecord| {
            can_claim(tags, &capabilities, &task.tags, &task.requires) && !(tags.is_empty() && task.needs_tag())
        };

        if counts.scheduled > 0 {
            if let Some(key) = find_scheduled(&store, tags, is_own).await? {
                return Ok(Some(format!("task {key}, which is scheduled for later")));
            }
            // One may have come due while they were being read.
            counts = store.state().await?.counts;
            if has_claims(&counts) {
                return Ok(describe_claims());
            }
        }
        if counts.blocked == 0 {
            return Ok(None);
        }

        let blocked = store.viable_blocked_tasks().await?;
        let own = blocked.iter().find(|task| is_own(task));
        Ok(own.map(|task| match task.facts().hold() {
            Some(Hold::Pause) => format!("someone to resume task {}", task.key),
            Some(_) => format!("task {} to get its turn in its group", task.key),
            None => format!("another agent to finish the dependencies of task {}", task.key),
        }))
    }

    /// Returns the counts if no task is scheduled, and none is claimed by a session other than `except`.
    async fn read_counts_if_idle(&self, except: Option<&Id>) -> Result<Option<Counts>> {
        let store = self.store().await?;
        let own_tasks = match except {
            Some(session) => store.tasks().of_session(session).await?,
            None => Vec::new(),
        };
        // A task that has only been offered to the session is about to end its wait, so it isn't ignored.
        let ignored = own_tasks.iter().filter(|task| task.offer.is_none()).count();

        let counts = store.state().await?.counts;
        let claimed = usize::try_from(counts.claimed + counts.in_progress).unwrap_or(0);
        Ok((claimed <= ignored && counts.scheduled == 0).then_some(counts))
    }
}

fn has_claims(counts: &Counts) -> bool {
    counts.claimed + counts.in_progress > 0
}

/// Returns the short ID of a scheduled task that has one of `tags`, if there are any, and is a match.
async fn find_scheduled(
    store: &Store,
    tags: &[String],
    is_match: impl Fn(&TaskRecord) -> bool,
) -> Result<Option<String>> {
    let mut filter = TaskFilter {
        statuses: vec![TaskStatus::Scheduled],
        tags: tags.to_vec(),
        limit: PAGE_SIZE,
        ..TaskFilter::default()
    };

    loop {
        let page = store.tasks().list(&filter).await?;
        let found = page.items.into_iter().find(|task| is_match(&task.record));
        if found.is_some() || page.cursor.is_none() {
            return Ok(found.map(|task| task.key));
        }
        filter.cursor = page.cursor;
    }
}

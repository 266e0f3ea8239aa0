//! Selects tasks by their tag, group or error, so that they can be cancelled or retried together.

use std::collections::HashSet;
use std::slice;

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{Task, TaskFilter, TaskScope, TaskStatus};
use agentcoord_core::{Error, Result, Store, boxed};
use futures_util::future::try_join;

use super::causes::{error_matches, identify_cause};

const FAILED_STATUSES: [TaskStatus; 2] = [TaskStatus::Failed, TaskStatus::Dead];

/// The tasks for [`cancel_tasks`](crate::CoordinationClient::cancel_tasks) or
/// [`retry_tasks`](crate::CoordinationClient::retry_tasks). Start from a [`TaskScope`].
#[derive(Clone, Debug)]
pub struct TaskSelection {
    /// A task has to be in one of these. If there are none, any task matches.
    scopes: Vec<TaskScope>,
    error: Option<String>,
    cause: Option<Cause>,
    is_dead_only: bool,
}

/// The failures that share a row of the inbox. Older ones with the same error aren't among them.
#[derive(Clone, Debug)]
struct Cause {
    identity: String,
    keys: HashSet<String>,
}

/// The tasks that a selection had at some point.
#[derive(Debug)]
#[non_exhaustive]
pub struct Listing {
    /// The tasks, oldest first.
    pub tasks: Vec<Task>,
    /// The last sequence number that had been given out when the listing began.
    last_seq: u64,
}

impl From<TaskScope> for TaskSelection {
    fn from(scope: TaskScope) -> Self {
        Self::new(scope)
    }
}

impl TaskSelection {
    /// Selects the tasks in a scope.
    #[must_use]
    pub fn new(scope: TaskScope) -> Self {
        match scope {
            TaskScope::All => Self::any_of(Vec::new()),
            scope => Self::any_of(vec![scope]),
        }
    }

    /// Narrows the selection to the failed and dead tasks whose error contains `text`, in which `*` matches anything.
    #[must_use]
    pub fn error(mut self, text: impl Into<String>) -> Self {
        self.error = Some(text.into());
        self
    }

    /// Selects the tasks that have any of these tags, or every task if there are none.
    #[doc(hidden)]
    #[must_use]
    pub fn tagged(tags: Vec<String>) -> Self {
        Self::any_of(tags.into_iter().map(TaskScope::Tag).collect())
    }

    /// Narrows the selection to those of `keys` whose error still has this cause.
    #[doc(hidden)]
    #[must_use]
    pub fn cause(mut self, identity: String, keys: HashSet<String>) -> Self {
        self.cause = Some(Cause { identity, keys });
        self
    }

    /// Narrows the selection to dead tasks.
    #[doc(hidden)]
    #[must_use]
    pub fn dead(mut self) -> Self {
        self.is_dead_only = true;
        self
    }

    fn any_of(scopes: Vec<TaskScope>) -> Self {
        Self {
            scopes,
            error: None,
            cause: None,
            is_dead_only: false,
        }
    }

    /// Lists the tasks that a cancellation applies to.
    #[doc(hidden)]
    #[boxed]
    pub async fn list_cancellable(&self, store: &Store) -> Result<Listing> {
        let (state, tasks) = try_join(store.state(), self.list(store, &TaskStatus::ALL)).await?;
        let last_seq = state.seq;
        Ok(Listing { tasks, last_seq })
    }

    /// Lists the unfinished tasks that a listing has missed. It reads one status at a time, so a task that starts to
    /// wait or back off meanwhile can slip past it.
    pub(super) async fn list_missed(&self, store: &Store, listing: &Listing) -> Result<Vec<Task>> {
        let unfinished = Vec::from_iter(TaskStatus::ALL.into_iter().filter(|status| !status.is_final()));
        let listed: HashSet<_> = listing.tasks.iter().map(|task| &task.key).collect();

        let mut tasks = self.list(store, &unfinished).await?;
        tasks.retain(|task| !listed.contains(&task.key));

        // Times can't tell which came later, since the cancellation may create a cleanup within the same millisecond.
        tasks.retain(|task| task.created_seq() <= listing.last_seq);
        Ok(tasks)
    }

    /// Lists the tasks that a retry applies to, oldest first.
    #[doc(hidden)]
    #[boxed]
    pub async fn list_retriable(&self, store: &Store) -> Result<Vec<Task>> {
        let mut tasks = self.list(store, &FAILED_STATUSES).await?;

        // A task that a person has rejected would only ask them again.
        if self.error.is_none() {
            let records: Vec<_> = tasks.iter().map(|task| &task.record).collect();
            let mut sites = store.failure_sites(&records).await?.into_iter();
            tasks.retain(|_| sites.next().is_some_and(|site| !site.is_rejected));
        }

        // Any number of tasks can be blocked, so they're only worth listing if some are parked.
        if store
            .parked_records()
            .await?
            .iter()
            .any(|task| self.matches_parked(task))
        {
            let scope = Self::any_of(self.scopes.clone());
            let blocked = scope.list(store, &[TaskStatus::Blocked]).await?;
            tasks.extend(blocked.into_iter().filter(|task| self.matches_parked(task)));
            tasks.sort_by_cached_key(|task| task.seq);
        }
        Ok(tasks)
    }

    /// Returns whether a retry still applies to a task that was listed for one.
    pub(super) async fn is_still_retriable(&self, store: &Store, key: &String) -> Result<bool> {
        let task = store.task_records(slice::from_ref(key)).await?.pop().flatten();
        Ok(task
            .is_some_and(|task| self.matches_parked(&task) || (task.status.is_retriable() && self.matches(key, &task))))
    }

    fn matches_parked(&self, task: &TaskRecord) -> bool {
        let has_text = |text: &String| error_matches(task.error.as_deref().unwrap_or_default(), text);
        task.facts().is_parked()
            && !self.is_dead_only
            && self.cause.is_none()
            && self.error.as_ref().is_none_or(has_text)
    }

    async fn list(&self, store: &Store, statuses: &[TaskStatus]) -> Result<Vec<Task>> {
        // This usually comes from an unset variable, and would select every failure.
        if let Some(text) = self.error.as_ref().filter(|text| text.trim().is_empty()) {
            return Err(Error::invalid("error", text, "some text to look for"));
        }
        let mut filter = TaskFilter {
            statuses: Vec::from_iter(statuses.iter().copied().filter(|status| self.has_status(*status))),
            tags: self.scopes.iter().map(TaskScope::to_tag).collect::<Result<_>>()?,
            // Each page of a group's listing reads the whole group, so they should be as long as possible.
            limit: 0,
            ..TaskFilter::default()
        };
        // The filter would take that to mean any status.
        if filter.statuses.is_empty() {
            return Ok(Vec::new());
        }

        // A task that changes its state meanwhile can appear twice.
        let mut seen = HashSet::new();
        let mut tasks = Vec::new();
        loop {
            let page = store.tasks().list(&filter).await?;
            let matching = page.items.into_iter().filter(|task| self.matches(&task.key, task));
            tasks.extend(matching.filter(|task| seen.insert(task.key.clone())));

            filter.cursor = page.cursor;
            if filter.cursor.is_none() {
                tasks.sort_by_cached_key(|task| task.seq);
                return Ok(tasks);
            }
        }
    }

    /// Reads a task that was listed, unless it no longer matches. A person may have taken a while to confirm.
    pub(super) async fn reread(&self, store: &Store, key: &String) -> Result<Option<TaskRecord>> {
        let mut records = store.task_records(slice::from_ref(key)).await?;
        Ok(records.pop().flatten().filter(|task| self.matches(key, task)))
    }

    fn has_status(&self, status: TaskStatus) -> bool {
        if self.is_dead_only {
            return status == TaskStatus::Dead;
        }
        let includes_unfinished = self.error.is_none() && self.cause.is_none();
        FAILED_STATUSES.contains(&status) || (includes_unfinished && !status.is_final())
    }

    fn matches(&self, key: &str, task: &TaskRecord) -> bool {
        let error = task.error.as_deref();
        let has_text = |text: &String| error.is_some_and(|error| error_matches(error, text));
        let has_cause = |cause: &Cause| {
            cause.keys.contains(key) && error.is_some_and(|error| identify_cause(error) == cause.identity)
        };

        self.has_status(task.status)
            && self.error.as_ref().is_none_or(has_text)
            && self.cause.as_ref().is_none_or(has_cause)
    }
}

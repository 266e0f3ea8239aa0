//! What a task is waiting behind, such as a group, a pause or a limiter, and since when.

use agentcoord::backend::Store;
use agentcoord::core::task::{Hold, Task, TaskStatus};
use agentcoord::monitoring::attention::{MissingWorker, find_missing_workers};
use serde::Serialize;

use super::wait::with_duration;
use crate::output::Stamp;
use crate::output::pause::PauseView;
use crate::output::tags::describe_missing_workers;

/// How many of the cleanups are named.
const MAX_CLEANUPS: usize = 10;

#[derive(Clone, Debug, Default, Serialize)]
pub struct HoldView {
    /// The group's current limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group_limit: Option<u32>,
    /// The tasks that have the group's places, and the cleanups that it's waiting for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) behind: Vec<String>,
    /// The pauses that apply to the task.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) pauses: Vec<PauseView>,
    /// The limiter that its handler is waiting in.
    #[serde(skip_serializing_if = "Option::is_none")]
    limiter: Option<String>,
    /// Its tags, if it's ready and no live worker takes it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_workers: Vec<MissingWorker>,
    /// When it began to wait for a worker, in a limiter or at a step. A task in a line has its creation instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) waiting_since: Option<Stamp>,
    /// What the task at the front of its group is waiting for.
    #[serde(skip)]
    pub(super) wait_ahead: Option<String>,
}

impl HoldView {
    pub async fn read(store: &Store, task: &Task) -> agentcoord::Result<Self> {
        let mut view = Self::default();
        let hold = task.facts().hold();

        if let Some(name) = task.facts().group()
            && let Some(group) = store.group(name).await?
        {
            view.group_limit = Some(group.limit);
            if hold == Some(Hold::Group) {
                view.behind = group.admitted;
                view.behind.extend(store.group_cleanups(name, MAX_CLEANUPS).await?);
                view.wait_ahead = describe_wait_ahead(store, &view.behind).await?;
            }
        }

        if hold.is_some() {
            let mut pauses = store.pauses().await?;
            pauses.retain(|pause| pause.applies_to(task));
            view.pauses = pauses.into_iter().map(PauseView::from).collect();
        }

        let since = if task.status == TaskStatus::Pending {
            view.missing_workers = find_missing_workers(store, &task.record).await?;
            Some(task.ready_time())
        } else if let Some((limiter, since)) = store.awaited_limiter(task).await? {
            view.limiter = Some(limiter);
            Some(since)
        } else {
            store.wait_start(task).await?.or(hold.map(|_| task.created_at))
        };
        view.waiting_since = since.map(Stamp);
        Ok(view)
    }

    /// Says what a ready or a running task is waiting for, unless that goes without saying.
    pub(super) fn describe(&self, status: TaskStatus) -> Option<String> {
        if let Some(limiter) = &self.limiter {
            return Some(format!("limiter {limiter}"));
        }
        if let Some(missing) = describe_missing_workers(&self.missing_workers) {
            return Some(format!("a worker, but {missing}"));
        }
        let is_slow = self.waiting_since.and_then(Stamp::so_far).is_some();
        (status == TaskStatus::Pending && is_slow).then(|| "a worker".to_owned())
    }
}

async fn describe_wait_ahead(store: &Store, ahead: &[String]) -> agentcoord::Result<Option<String>> {
    let [_] = ahead else { return Ok(None) };
    let Some(task) = store.task_records(ahead).await?.pop().flatten() else {
        return Ok(None);
    };
    let since = store.wait_start(&task).await?.map(Stamp);
    Ok(task.facts().wait().map(|wait| with_duration(wait.to_string(), since)))
}

//! Works out what has to be deleted along with some chosen tasks.

use std::collections::{HashMap, HashSet};

use super::{FETCH_PAGE_SIZE, Store};
use crate::approval::ApprovalStatus;
use crate::history::EraseRecord;
use crate::ids::IdPrefix;
use crate::record::TaskRecord;
use crate::table::{Keyed, Range};
use crate::task::TaskStatus;
use crate::{Error, Result, boxed};

#[doc(hidden)]
impl Store {
    /// Returns the requests that delete these tasks, their subtasks and cleanups at any depth, and all their approvals.
    ///
    /// # Errors
    /// `NotFound` for an unknown task, or `Refused` if any of that is unfinished, or is needed by another task.
    #[boxed]
    pub async fn plan_erasure(&self, ids: &[IdPrefix]) -> Result<Vec<EraseRecord>> {
        let mut unvisited = self.tasks().keys(ids).await?;
        let mut subtasks = self.group_subtasks().await?;
        let mut family = HashSet::new();
        while let Some(key) = unvisited.pop() {
            unvisited.extend(subtasks.remove(&key).unwrap_or_default());
            family.insert(key);
        }

        // A task can only go after its dependents, which are always newer.
        let mut tasks = self.get_keyed::<TaskRecord>(Vec::from_iter(family.clone())).await?;
        tasks.sort_by_cached_key(|task| task.seq);
        for task in &tasks {
            self.require_erasable(task, &family).await?;
        }
        let mut requests = Vec::from_iter(tasks.into_iter().rev().map(|task| EraseRecord::task(task.key)));

        for Keyed { key, record } in self.approvals().list(None).await? {
            if !record.origin().is_some_and(|origin| family.contains(origin.task)) {
                continue;
            }
            if record.status == ApprovalStatus::Pending {
                return Err(refuse(&format!("approval {key} is still pending; reject it first")));
            }
            requests.push(EraseRecord::approval(key));
        }
        Ok(requests)
    }

    /// Lists all subtasks and cleanups by the tasks that they belong to. A task's own records only name the latest
    /// ones.
    async fn group_subtasks(&self) -> Result<HashMap<String, Vec<String>>> {
        let keys = self.all_task_keys().await?;
        let mut subtasks: HashMap<String, Vec<String>> = HashMap::new();
        for page in keys.chunks(FETCH_PAGE_SIZE) {
            for Keyed { key, record } in self.get_keyed::<TaskRecord>(page.to_vec()).await? {
                let parent = record.facts().origin().map(|origin| origin.task);
                if let Some(owner) = parent.or(record.facts().cleanup_of()) {
                    subtasks.entry(owner.to_owned()).or_default().push(key);
                }
            }
        }
        Ok(subtasks)
    }

    async fn require_erasable(&self, task: &Keyed<TaskRecord>, family: &HashSet<String>) -> Result<()> {
        let key = &task.key;
        if !task.status.is_final() {
            return Err(refuse(&format!(
                "task {key} hasn't finished; wait for it, or cancel it first"
            )));
        }

        let mut users = Vec::from_iter(task.facts().origin().map(|origin| origin.task.to_owned()));
        for entry in self.scan_all(Range::under(&["dep", key])).await? {
            // A dependency record's key is `<dependency>/<dependent>`.
            users.extend(entry.key().split_once('/').map(|(_, dependent)| dependent.to_owned()));
        }
        users.retain(|user| !family.contains(user));

        let users = self.get_keyed::<TaskRecord>(users).await?;
        let Some(user) = users.iter().find(|user| user.status != TaskStatus::Completed) else {
            return Ok(());
        };

        let advice = if user.status.is_final() {
            "delete both together"
        } else if user.status == TaskStatus::Blocked && task.status != TaskStatus::Completed {
            // Waiting wouldn't help, since a task only runs once its dependencies have completed.
            "cancel it, then delete both"
        } else {
            "wait for it or cancel it, then delete both"
        };
        Err(refuse(&format!("task {} still needs task {key}; {advice}", user.key)))
    }
}

fn refuse(reason: &str) -> Error {
    Error::Refused {
        policy: "still_needed",
        reason: format!("nothing was deleted, because {reason}"),
    }
}

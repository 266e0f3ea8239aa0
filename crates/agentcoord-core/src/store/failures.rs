//! Reads the tasks that have recently failed or completed.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use futures_util::future::{try_join, try_join3};

use super::{FETCH_PAGE_SIZE, Store};
use crate::key_table::KeyKind;
use crate::record::{FailedAttemptRecord, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::TaskStatus;
use crate::time::WallMs;
use crate::workflow::{CallLogRecord, FailureSite};
use crate::{Result, boxed};

#[doc(hidden)]
impl Store {
    /// Reads the newest `limit` tasks that failed or died after `since`, newest first, and counts the ones left out. If
    /// there are many failures, it reuses `known` tasks that haven't failed again.
    #[boxed]
    pub async fn refresh_failures(
        &self,
        since: WallMs,
        limit: usize,
        known: Vec<Keyed<TaskRecord>>,
    ) -> Result<(Vec<Keyed<TaskRecord>>, usize)> {
        let mut keys = self.failed_keys().await?;
        let mut tasks = Vec::new();

        // If there are many, pick out the newest before reading any.
        let mut unread = 0;
        if keys.len() > FETCH_PAGE_SIZE {
            let mut recent = self.finished_since(since).await?;
            recent.retain(|(key, _)| keys.contains(key));
            unread = recent.len().saturating_sub(limit);

            let mut wanted: HashMap<String, WallMs> = recent.into_iter().skip(unread).collect();
            for task in known {
                if wanted.get(&task.key) == task.completed_at.as_ref() {
                    wanted.remove(&task.key);
                    tasks.push(task);
                }
            }
            keys = wanted.into_keys().collect();
        }

        tasks.extend(self.get_keyed::<TaskRecord>(Vec::from_iter(keys)).await?);
        tasks.retain(|task| task.completed_at.is_some_and(|at| at > since));
        tasks.sort_by_key(|task| Reverse((task.completed_at, task.seq)));

        let omitted = unread + tasks.len().saturating_sub(limit);
        tasks.truncate(limit);
        Ok((tasks, omitted))
    }

    /// Reads where each of these tasks got its error, in the same order.
    pub async fn failure_sites(&self, tasks: &[&TaskRecord]) -> Result<Vec<FailureSite>> {
        let keys = tasks.iter().map(|task| KeyKind::CallLog.key(&task.id)).collect();
        let logs = self.get_typed::<CallLogRecord>(keys).await?;
        Ok(logs
            .into_iter()
            .zip(tasks)
            .map(|(log, task)| log.unwrap_or_default().failure_site(task))
            .collect())
    }

    /// Reads why a task's last failed attempt failed. Cancelling the task replaces its error, but not this.
    pub async fn last_failure(&self, key: &str, task: &TaskRecord) -> Result<Option<String>> {
        let key = FailedAttemptRecord::key(key, task.failed_attempts.unwrap_or(0));
        let attempt = self.get::<FailedAttemptRecord>(&key).await?;
        Ok(attempt.map(|attempt| attempt.reason))
    }

    /// Lists when each task completed or failed after `since`, without reading it. A dead task counts as failed.
    #[boxed]
    pub async fn endings_since(&self, since: WallMs) -> Result<Vec<(WallMs, TaskStatus)>> {
        let cancelled = self.task_keys_with_status(TaskStatus::Cancelled);
        let (finished, failed, cancelled) =
            try_join3(self.finished_since(since), self.failed_keys(), cancelled).await?;
        let cancelled: HashSet<String> = cancelled.into_iter().collect();

        let status = |key| {
            if failed.contains(key) {
                TaskStatus::Failed
            } else {
                TaskStatus::Completed
            }
        };
        let endings = finished.iter().filter(|(key, _)| !cancelled.contains(key));
        Ok(endings.map(|(key, at)| (*at, status(key))).collect())
    }

    async fn failed_keys(&self) -> Result<HashSet<String>> {
        let (failed, dead) = try_join(
            self.task_keys_with_status(TaskStatus::Failed),
            self.task_keys_with_status(TaskStatus::Dead),
        )
        .await?;
        Ok(failed.into_iter().chain(dead).collect())
    }

    /// Returns the keys of the tasks that finished after `since`, and when, oldest first.
    async fn finished_since(&self, since: WallMs) -> Result<Vec<(String, WallMs)>> {
        let recent = Range {
            from: index::finished(Table::Task, since + 1, "").0,
            ..index::finals(Table::Task)
        };
        let parse = |entry: &Entry| Some((entry.key().to_owned(), entry.parts().get(2)?.parse().ok()?));
        Ok(self.scan_all(recent).await?.iter().filter_map(parse).collect())
    }
}

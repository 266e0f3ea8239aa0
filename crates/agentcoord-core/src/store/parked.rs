//! Reads the tasks that are parked for a person, and what they're holding up.

use super::{Store, record_keys};
use crate::boxed;
use crate::error::Result;
use crate::record::{FailedAttemptRecord, TaskRecord};
use crate::table::{Keyed, Range};
use crate::task::{Membership, ParkedTask};

#[doc(hidden)]
impl Store {
    /// Reads the parked tasks, in no particular order.
    #[boxed]
    pub async fn parked_records(&self) -> Result<Vec<Keyed<TaskRecord>>> {
        let entries = self.scan_all(Range::under(&["parked"])).await?;
        let mut tasks = self.get_keyed::<TaskRecord>(record_keys(&entries)).await?;
        tasks.retain(|task| task.facts().is_parked());
        Ok(tasks)
    }

    /// Describes the parked tasks, starting with the one that has waited longest.
    #[boxed]
    pub async fn parked_tasks(&self) -> Result<Vec<ParkedTask>> {
        let tasks = self.parked_records().await?;
        if tasks.is_empty() {
            return Ok(Vec::new());
        }

        let name_attempt =
            |task: &Keyed<TaskRecord>| FailedAttemptRecord::key(&task.key, task.failed_attempts.unwrap_or(0));
        let attempts = self
            .get_all::<FailedAttemptRecord>(&Vec::from_iter(tasks.iter().map(name_attempt)))
            .await?;

        let successors = Vec::from_iter(tasks.iter().filter_map(|task| task.successor.clone()));
        let mut waiting = self.get_keyed::<TaskRecord>(successors).await?;
        waiting.retain(|task| !task.status.is_final());

        let mut parked = Vec::new();
        for (task, attempt) in tasks.into_iter().zip(attempts) {
            parked.push(ParkedTask {
                tag: task.tags.first().cloned(),
                reason: task.error.clone().unwrap_or_default(),
                since: attempt.map_or(task.created_at, |attempt| attempt.at),
                group: task
                    .membership
                    .clone()
                    .filter(Membership::is_ordered)
                    .map(|member| member.group),
                parent: task.facts().origin().map(|origin| origin.task.to_owned()),
                successor: task
                    .successor
                    .clone()
                    .filter(|key| waiting.iter().any(|next| next.key == *key)),
                id: task.key,
            });
        }
        parked.sort_by_cached_key(|task| task.since);
        Ok(parked)
    }
}

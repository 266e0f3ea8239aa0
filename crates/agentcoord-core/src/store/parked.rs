//! Reads the tasks that are parked for a person, and what they're holding up.

use super::Store;
use crate::boxed;
use crate::error::Result;
use crate::key_table::KeyKind;
use crate::record::{FailedAttemptRecord, TaskRecord};
use crate::table::Keyed;
use crate::task::{Membership, ParkedTask, Roster, TaskExtras};

#[doc(hidden)]
impl Store {
    /// Reads the parked tasks, in no particular order.
    #[boxed]
    pub async fn parked_records(&self) -> Result<Vec<Keyed<TaskRecord>>> {
        let markers = self.scan_all(KeyKind::Parked.all_entries()).await?;
        if markers.is_empty() {
            return Ok(Vec::new());
        }

        let keys = markers.iter().map(Roster::parse_task).collect();
        let mut tasks = self.get_keyed::<TaskRecord>(keys).await?;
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

        let list_keys = |kind: KeyKind| Vec::from_iter(tasks.iter().map(|task| kind.key(&task.id)));
        let name_attempt =
            |task: &Keyed<TaskRecord>| FailedAttemptRecord::key(&task.key, task.failed_attempts.unwrap_or(0));
        let attempts = self
            .get_all::<FailedAttemptRecord>(&Vec::from_iter(tasks.iter().map(name_attempt)))
            .await?;
        let members = self.get_typed::<Membership>(list_keys(KeyKind::Membership)).await?;
        let extras = self.get_typed::<TaskExtras>(list_keys(KeyKind::Extras)).await?;

        let successors = Vec::from_iter(extras.iter().flatten().filter_map(|extras| extras.successor.clone()));
        let mut waiting = self.get_keyed::<TaskRecord>(successors).await?;
        waiting.retain(|task| !task.status.is_final());

        let mut parked = Vec::new();
        for (((task, attempt), member), extras) in tasks.into_iter().zip(attempts).zip(members).zip(extras) {
            let successor = extras.and_then(|extras| extras.successor);
            parked.push(ParkedTask {
                tag: task.facts().own_tags().into_iter().next(),
                reason: task.error.clone().unwrap_or_default(),
                since: attempt.map_or(task.created_at, |attempt| attempt.at),
                group: member.filter(Membership::is_ordered).map(|member| member.group),
                parent: task.facts().origin().map(|origin| origin.task.to_owned()),
                successor: successor.filter(|key| waiting.iter().any(|next| next.key == *key)),
                id: task.key,
            });
        }
        parked.sort_by_cached_key(|task| task.since);
        Ok(parked)
    }
}

//! Reads a task's saved steps.

use super::{Store, record_keys};
use crate::boxed;
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::op::Blob;
use crate::record::KeyRecord;
use crate::table::Keyed;
use crate::workflow::{RETRY_KIND, SavedStep, StepKind, StepRecord, steps_of};

impl Store {
    /// Returns the saved steps of the task with this full ID, in the order they were saved.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, or `Corrupt` if a step's value is missing.
    pub async fn saved_steps(&self, task: &Id) -> Result<Vec<SavedStep>> {
        match self.read_steps(task).await {
            // A retry or a prune can delete a value just after its step has been read.
            Err(Error::Corrupt { .. }) => self.read_steps(task).await,
            steps => steps,
        }
    }

    #[boxed]
    async fn read_steps(&self, task: &Id) -> Result<Vec<SavedStep>> {
        let entries = self.scan_all(steps_of(task)).await?;
        let mut records = Vec::with_capacity(entries.len());
        for Keyed { key, record } in self.get_keyed::<KeyRecord>(record_keys(&entries)).await? {
            let record = StepRecord::decode(&key, record)?;
            records.push(Keyed { key, record });
        }
        records.sort_by_key(|record| record.seq);

        let finished = records.iter().filter(|record| !record.blob.is_empty());
        let names: Vec<_> = finished.map(|record| Blob::name("task", task, &record.blob)).collect();
        let mut values = self.read_blobs(&names).await?.into_iter();

        let latest = records.last().map(|record| record.seq);
        let mut steps = Vec::with_capacity(records.len());
        for Keyed { key, record } in records {
            let [_, _, kind, name] = key.splitn(4, '/').collect::<Vec<_>>()[..] else {
                return Err(Error::corrupt(&key, "it has no name"));
            };
            if kind == RETRY_KIND {
                mark_retried(&mut steps, &record, Some(record.seq) == latest);
                continue;
            }

            let kind = StepKind::ALL.into_iter().find(|known| known.word() == kind);
            let value = if record.blob.is_empty() {
                None
            } else {
                Some(
                    values
                        .next()
                        .flatten()
                        .ok_or_else(|| Error::corrupt(&key, "its value is missing"))?,
                )
            };
            steps.push(SavedStep {
                name: name.to_owned(),
                kind: kind.ok_or_else(|| Error::corrupt(&key, "a newer version saved it"))?,
                saved_at: record.at,
                value,
                targets: record.targets().map(str::to_owned).collect(),
                total: record.total,
                until: record.until,
                retried_at: None,
            });
        }
        Ok(steps)
    }
}

/// Marks where a task had stopped before a retry: at any wait that it hadn't left, and at the last step that it saved.
///
/// Repeating a wait saves it again, after the retry. That mustn't make the step before it look like the last one, so a
/// finished step is only marked while the retry `is_latest`.
fn mark_retried(earlier: &mut [SavedStep], retry: &StepRecord, is_latest: bool) {
    for (distance, step) in earlier.iter_mut().rev().enumerate() {
        if step.value.is_none() || (distance == 0 && is_latest) {
            step.retried_at = Some(retry.at);
        }
    }
}

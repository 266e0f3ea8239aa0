//! Reads a task's saved steps, skipping whatever the reader already has.

use std::collections::{HashMap, HashSet};

use futures_util::future::try_join;

use super::{Store, record_keys};
use crate::boxed;
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::op::Blob;
use crate::table::Keyed;
use crate::task::TaskRecord;
use crate::time::WallMs;
use crate::workflow::{
    CallLogRecord, KnownSteps, RETRY_KIND, SavedStep, StepKind, StepRecord, StoredKind, split_step_key, step_key,
    steps_of, tail_key,
};

impl Store {
    /// Returns the saved steps of the task with this full ID, in the order they were saved.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, or `Corrupt` if a step's value is missing.
    pub async fn saved_steps(&self, task: &Id) -> Result<Vec<SavedStep>> {
        Ok(self.reread_steps(task, KnownSteps::default()).await?.0)
    }

    /// Like [`Store::saved_steps`], but only fetches what isn't `known`. Also returns what's known now.
    ///
    /// # Behavior
    /// - `rereading_steps_notices_every_change`.
    #[doc(hidden)]
    #[boxed]
    pub async fn reread_steps(&self, task: &Id, known: KnownSteps) -> Result<(Vec<SavedStep>, KnownSteps)> {
        match self.read_steps(task, known).await {
            // A retry or a prune can delete a value just after its step has been read.
            Err(Error::Corrupt { .. }) => self.read_steps(task, KnownSteps::default()).await,
            steps => steps,
        }
    }

    /// Reads when the [wait](crate::task::TaskFacts::wait) that a task has stopped at began.
    #[doc(hidden)]
    pub async fn wait_start(&self, task: &TaskRecord) -> Result<Option<WallMs>> {
        let Some(wait) = task.facts().wait() else {
            return Ok(None);
        };
        let key = step_key(&task.id, wait.cause.word(), &wait.step);
        Ok(self.get::<StepRecord>(&key).await?.map(|record| record.at))
    }

    #[boxed]
    async fn read_steps(&self, task: &Id, mut earlier: KnownSteps) -> Result<(Vec<SavedStep>, KnownSteps)> {
        let mut records = self.read_unsettled(task, &mut earlier).await?;
        records.extend(earlier.settled.drain().map(|(key, record)| Keyed { key, record }));
        let forgotten = remove_forgotten(task, &mut records);
        records.sort_by_cached_key(|record| record.seq);
        let mut values = self.complete_values(task, &records, earlier.into_values()).await?;

        let latest = records.last().map(|record| record.seq);
        let mut known = KnownSteps::default();
        known.forgotten = forgotten;
        let mut steps = Vec::with_capacity(records.len());
        let mut step_records = Vec::with_capacity(records.len());
        for Keyed { key, record } in records {
            if split_step_key(&key)[1] == RETRY_KIND {
                let log = self.call_log(task).await?;
                mark_retried(&mut steps, &record, &log, Some(record.seq) == latest);
                known.retry = Some(record);
            } else {
                steps.push(build_step(&key, &record, values.remove(&record.blob))?);
                step_records.push((key, record));
            }
        }

        for (step, (key, record)) in steps.iter().zip(step_records) {
            known.remember(key, record, step, &values);
        }
        Ok((steps, known))
    }

    /// Reads every record that isn't settled. If the settled records are stale, it discards and rereads them too.
    async fn read_unsettled(&self, task: &Id, known: &mut KnownSteps) -> Result<Vec<Keyed<StepRecord>>> {
        let range = steps_of(task);

        if !known.settled.is_empty() {
            let keys = known.keys_to_check(task);
            let count = self.engine.count_after(&range, known.settled.len(), keys.len());
            let (mut found, count) = try_join(self.get_keyed::<StepRecord>(keys), count).await?;

            if known.is_confirmed_by(task, &found) {
                found.retain(|step| !known.settled.contains_key(&step.key));
                // Any further records come from another worker, so their keys have to be listed.
                if found.len() == count {
                    return Ok(found);
                }
            } else {
                known.settled.clear();
            }
        }

        let mut keys = record_keys(&self.scan_all(range).await?);
        keys.retain(|key| !known.settled.contains_key(key));
        self.get_keyed::<StepRecord>(keys).await
    }

    /// Adds the values of `records` that are missing from `values`, which is keyed by blob.
    async fn complete_values(
        &self,
        task: &Id,
        records: &[Keyed<StepRecord>],
        mut values: HashMap<String, String>,
    ) -> Result<HashMap<String, String>> {
        let blobs = records.iter().map(|record| &record.blob);
        let missing: Vec<_> = blobs
            .filter(|blob| !blob.is_empty() && !values.contains_key(*blob))
            .collect();
        let names: Vec<_> = missing.iter().map(|blob| Blob::name("task", task, blob)).collect();

        for (blob, value) in missing.into_iter().zip(self.read_blobs(&names).await?) {
            values.extend(value.map(|value| (blob.clone(), value)));
        }
        Ok(values)
    }
}

/// Removes a long task's tail, and the steps that it hides. Returns those that have to be deleted, as `KIND/NAME`.
fn remove_forgotten(task: &Id, records: &mut Vec<Keyed<StepRecord>>) -> Vec<String> {
    let tail_key = tail_key(task);
    let Some(index) = records.iter().position(|record| record.key == tail_key) else {
        return Vec::new();
    };
    let tail = records.swap_remove(index);

    // The record of the retry has an empty name.
    let keep: HashSet<&str> = tail.kept.iter().flatten().map(String::as_str).chain([""]).collect();
    let forgotten = records.extract_if(.., |record| !keep.contains(split_step_key(&record.key)[2]));
    // The tail goes last, or the steps that are left would count again.
    let keys = forgotten.map(|record| record.key).chain([tail_key]);
    keys.map(|key| split_step_key(&key)[1..].join("/")).collect()
}

fn build_step(key: &str, record: &StepRecord, value: Option<String>) -> Result<SavedStep> {
    let [_, kind, name] = split_step_key(key);
    if value.is_none() && !record.blob.is_empty() {
        return Err(Error::corrupt(key, "its value is missing"));
    }

    let kind = StoredKind::ALL.into_iter().find(|known| known.word() == kind);
    let kind = kind.ok_or_else(|| Error::corrupt(key, "its kind is unknown"))?;
    // An enqueue has no blob, because only the rules know which task it leads to.
    let enqueued = record.targets().next().filter(|_| kind == StoredKind::Step);
    let value = value.or(enqueued.map(|key| format!("\"{key}\"")));

    Ok(SavedStep {
        name: name.to_owned(),
        kind: StepKind::decode(kind, record.total),
        saved_at: record.at,
        took: record.took,
        value,
        targets: record.targets().map(str::to_owned).collect(),
        until: record.deadline().lease,
        deadline: record.deadline(),
        retried_at: None,
        identity: record.identity.clone(),
        topic: record.topic.clone(),
        withdrawn_after: record.withdrawn_after,
    })
}

/// Marks the calls that a retry repeats.
///
/// Repeating a wait saves it again, after the retry, which mustn't make the step before it look like the last one. So no
/// step counts as the last unless the retry `is_latest`.
fn mark_retried(earlier: &mut [SavedStep], retry: &StepRecord, log: &CallLogRecord, is_latest: bool) {
    let stop = log.retried_stop();
    let calls = earlier
        .iter_mut()
        .filter(|step| !step.is_enqueue() && step.withdrawn_after.is_none());
    for (distance, step) in calls.rev().enumerate() {
        if stop.includes(&step.name, step.value.is_some(), distance == 0 && is_latest) {
            step.retried_at = Some(retry.at);
        }
    }
}

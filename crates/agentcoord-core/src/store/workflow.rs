//! Reads a task's saved steps, its call log and its messages.

use super::{Store, record_keys};
use crate::boxed;
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::op::Blob;
use crate::record::KeyRecord;
use crate::table::Keyed;
use crate::time::Deadline;
use crate::workflow::{
    CallLogRecord, LetterRecord, MailboxRecord, RETRY_KIND, SavedStep, StepKind, StepRecord, TaskMessage, letter_name,
    step_key, steps_of,
};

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

    /// Returns the record of the call log of the task with this full ID, which has its warnings.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[boxed]
    pub async fn call_log(&self, task: &Id) -> Result<CallLogRecord> {
        let mut logs = self.get_typed(vec![KeyKind::CallLog.key(task)]).await?;
        Ok(logs.pop().flatten().unwrap_or_default())
    }

    /// Like [`Store::call_log`], but also returns the entries, if the task has a log.
    #[doc(hidden)]
    #[boxed]
    pub async fn call_log_with_entries(&self, task: &Id) -> Result<(CallLogRecord, Option<String>)> {
        let mut log = self.call_log(task).await?;
        while !log.blob.is_empty() {
            let name = Blob::name("task", task, &log.blob);
            if let Some(entries) = self.read_blobs(std::slice::from_ref(&name)).await?.pop().flatten() {
                return Ok((log, Some(entries)));
            }

            // A running handler may have replaced the log in the meantime.
            let earlier = std::mem::replace(&mut log, self.call_log(task).await?);
            if earlier.blob == log.blob {
                return Err(Error::corrupt(&name, "the call log's entries are missing"));
            }
        }
        Ok((log, None))
    }

    /// Reads when one of a task's waits times out.
    #[doc(hidden)]
    pub async fn wait_deadline(&self, task: &Id, kind: StepKind, name: &str) -> Result<Option<Deadline>> {
        let key = step_key(task, kind.word(), name);
        let stored = self.get::<KeyRecord>(&key).await?;
        stored
            .map(|record| Ok(StepRecord::decode(&key, record)?.deadline()))
            .transpose()
    }

    /// Reads up to `limit` of the messages to the task with this full ID, skipping the first `after`.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[boxed]
    pub async fn task_messages(&self, task: &Id, after: u32, limit: usize) -> Result<Vec<TaskMessage>> {
        let mailbox = self
            .get_typed::<MailboxRecord>(vec![KeyKind::Mailbox.key(task)])
            .await?
            .pop()
            .flatten();
        let numbers = (after + 1..=mailbox.unwrap_or_default().sent).take(limit);
        let keys = numbers
            .map(|number| KeyKind::Letter.key(letter_name(task, number)))
            .collect();
        let letters: Vec<LetterRecord> = self.get_typed(keys).await?.into_iter().flatten().collect();

        let names: Vec<_> = letters
            .iter()
            .map(|letter| Blob::name("task", task, &letter.blob))
            .collect();
        let contents = self.read_blobs(&names).await?;
        let to_message = |(LetterRecord { by, at, arrived, .. }, json): (_, Option<String>)| {
            Some(TaskMessage {
                json: json?,
                by,
                at,
                arrived,
            })
        };
        Ok(letters.into_iter().zip(contents).filter_map(to_message).collect())
    }

    /// Reads the messages that the task with this full ID hasn't received.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[boxed]
    pub async fn unread_messages(&self, task: &Id) -> Result<Vec<TaskMessage>> {
        if self.get::<KeyRecord>(&KeyKind::Mailbox.key(task)).await?.is_none() {
            return Ok(Vec::new());
        }
        let read = SavedStep::list_read_messages(&self.saved_steps(task).await?);
        let mut first = 1;
        while read.contains(&first) {
            first += 1;
        }

        let messages = self.task_messages(task, first - 1, usize::MAX).await?;
        let unread = (first..).zip(messages).filter(|(number, _)| !read.contains(number));
        Ok(unread.map(|(_, message)| message).collect())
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
                let reopened = self.call_log(task).await?.reopened;
                mark_retried(&mut steps, &record, &reopened, Some(record.seq) == latest);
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
                took: record.took,
                value,
                targets: record.targets().map(str::to_owned).collect(),
                total: record.total,
                until: record.until,
                deadline: record.deadline(),
                retried_at: None,
            });
        }
        Ok(steps)
    }
}

/// Marks where a task had stopped before a retry: at any wait that it hadn't left, and at the calls that ended it.
///
/// If no call ended it, that's the last step that it saved. Repeating a wait saves it again, after the retry, which
/// mustn't make the step before it look like the last one. So that step is only marked while the retry `is_latest`.
fn mark_retried(earlier: &mut [SavedStep], retry: &StepRecord, reopened: &[String], is_latest: bool) {
    for (distance, step) in earlier.iter_mut().rev().enumerate() {
        let is_cause = match reopened {
            [] => distance == 0 && is_latest,
            names => names.contains(&step.name),
        };
        if step.value.is_none() || is_cause {
            step.retried_at = Some(retry.at);
        }
    }
}

//! Reads a task's call log and its messages.

use super::Store;
use crate::boxed;
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::op::Blob;
use crate::record::TaskRecord;
use crate::workflow::{CallLogRecord, LetterRecord, TaskMessage, letter_name};

#[doc(hidden)]
impl Store {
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

    /// Reads up to `limit` of the messages to the task with this full ID, skipping the first `after`.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[boxed]
    pub async fn task_messages(&self, task: &Id, after: u32, limit: usize) -> Result<Vec<TaskMessage>> {
        let sent = self.read_by_id(task).await?.messages_sent.unwrap_or(0);
        let keys = Vec::from_iter((after + 1..=sent).take(limit).map(|number| letter_name(task, number)));
        let letters = Vec::from_iter(self.get_all::<LetterRecord>(&keys).await?.into_iter().flatten());

        let names: Vec<_> = letters
            .iter()
            .map(|letter| Blob::name("task", task, &letter.blob))
            .collect();
        let contents = self.read_blobs(&names).await?;
        let to_message = |(letter, json): (LetterRecord, Option<String>)| {
            Some(TaskMessage {
                json: json?,
                by: letter.by,
                at: letter.at,
                arrived: letter.arrived,
                trace_context: letter.trace_context,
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
        let record = self.read_by_id(task).await?;
        let read = match (record.messages_sent, record.messages_read) {
            (None, _) => return Ok(Vec::new()),
            (_, Some(count)) => (1..=count).collect(),
            (_, None) => self.list_read_messages(task).await?,
        };
        let mut first = 1;
        while read.contains(&first) {
            first += 1;
        }

        let messages = self.task_messages(task, first - 1, usize::MAX).await?;
        let unread = (first..).zip(messages).filter(|(number, _)| !read.contains(number));
        Ok(unread.map(|(_, message)| message).collect())
    }

    /// Reads a task, which is empty if it has been deleted.
    async fn read_by_id(&self, task: &Id) -> Result<TaskRecord> {
        let found = self.tasks_of(std::slice::from_ref(task)).await?.pop().flatten();
        Ok(found.map(|task| task.record).unwrap_or_default())
    }
}

//! Reads a task's call log, its messages and its state.

use std::collections::BTreeSet;

use super::{Store, record_keys};
use crate::boxed;
use crate::error::{Error, Result};
use crate::ids::Id;
use crate::key_table::KeyKind;
use crate::op::Blob;
use crate::record::TaskRecord;
use crate::table::{Entry, Keyed, Range, index};
use crate::task::Task;
use crate::time::WallMs;
use crate::workflow::{Arrival, CallLogRecord, LetterRecord, Subject, TaskMessage, letter_name};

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

    /// Reads a message to the task with this full ID.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn task_message(&self, task: &Id, number: u32) -> Result<Option<TaskMessage>> {
        Ok(self.read_letters(&[letter_name(task, number)]).await?.pop())
    }

    /// Reads the messages that the task with this full ID hasn't received, oldest first.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    #[boxed]
    pub async fn unread_messages(&self, task: &Id) -> Result<Vec<TaskMessage>> {
        let entries = self.scan_all(index::arrivals(task.as_str())).await?;
        let numbers = entries.iter().filter_map(Arrival::parse).map(|arrival| arrival.number);
        let keys = numbers
            .filter(|number| *number > 0)
            .map(|number| letter_name(task, number));
        self.read_letters(&Vec::from_iter(keys)).await
    }

    #[boxed]
    async fn read_letters(&self, keys: &[String]) -> Result<Vec<TaskMessage>> {
        let letters = Vec::from_iter(self.get_all::<LetterRecord>(keys).await?.into_iter().flatten());
        let names = Vec::from_iter(letters.iter().map(LetterRecord::blob_name));
        let contents = self.read_blobs(&names).await?;

        let to_message = |(letter, json): (LetterRecord, Option<String>)| {
            Some(TaskMessage {
                json: json?,
                by: letter.by,
                at: letter.at,
                arrived: letter.arrived,
                trace_context: letter.trace_context,
                topic: letter.topic,
            })
        };
        Ok(letters.into_iter().zip(contents).filter_map(to_message).collect())
    }

    /// Returns the first of a task's arrivals that's for one of `subjects`.
    #[boxed]
    pub async fn first_arrival(&self, task: &Id, subjects: &BTreeSet<Subject>) -> Result<Option<Arrival>> {
        /// The very first one is usually wanted, and a long backlog of messages may follow it.
        const FIRST_PAGE: usize = 16;

        let find = |entries: &[Entry]| {
            let mut arrivals = entries.iter().filter_map(Arrival::parse);
            arrivals.find(|arrival| subjects.contains(&arrival.subject))
        };
        let range = index::arrivals(task.as_str());
        let first = self.engine.scan(&range, FIRST_PAGE).await?;
        match find(&first) {
            None if first.len() == FIRST_PAGE => Ok(find(&self.scan_all(range).await?)),
            found => Ok(found),
        }
    }

    /// Reads the chats that have finished with unread messages since a time, oldest first.
    #[boxed]
    pub async fn unread_chats(&self, since: WallMs) -> Result<Vec<Keyed<TaskRecord>>> {
        let mut range = Range::under(&["unread"]);
        range.from = index::unread(since, "").0;
        self.get_keyed(record_keys(&self.scan_all(range).await?)).await
    }

    /// Reads the state that a task's record names. Returns `None` if it has none, or has replaced it since.
    #[boxed]
    pub async fn task_state(&self, task: &TaskRecord) -> Result<Option<String>> {
        let Some(name) = task.state_blob() else { return Ok(None) };
        Ok(self.read_blobs(&[name]).await?.pop().flatten())
    }

    /// Like [`Store::task_state`], but follows the task to any newer state.
    #[boxed]
    pub async fn latest_task_state(&self, task: &Task) -> Result<Option<String>> {
        let mut record = task.record.clone();
        while record.state_id.is_some() {
            if let Some(state) = self.task_state(&record).await? {
                return Ok(Some(state));
            }
            match self.get::<TaskRecord>(&task.key).await? {
                Some(newer) if newer.state_id != record.state_id => record = newer,
                _ => break,
            }
        }
        Ok(None)
    }
}

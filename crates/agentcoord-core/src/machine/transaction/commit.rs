//! The end of a transaction, which writes all of its changes at once.

use super::{Transaction, TransactionResult, load_record};
use crate::error::Result;
use crate::ids::Csn;
use crate::limits;
use crate::op::{Blob, encode, with_claimed_tasks};
use crate::record::{Event, Image, TaskRecord};
use crate::table::Table;

/// The outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepOutput {
    /// The encoded reply.
    pub answer: Vec<u8>,
    /// The topics, such as tickets and approvals, that waiters should check again now that the transaction has
    /// committed.
    pub wakes: Vec<String>,
}

/// Encodes a transaction's reply once its commit sequence number is known.
pub(crate) type EncodeAnswer = Box<dyn FnOnce(Csn) -> Result<Vec<u8>>>;

impl Transaction<'_> {
    /// Writes everything. Appends an event if the transaction changed more than heartbeats, or if the request is a
    /// retry.
    pub(crate) fn commit(mut self, encode_answer: EncodeAnswer) -> TransactionResult<StepOutput> {
        let is_logged = self.call.again || self.has_changed();
        if is_logged {
            self.state.csn.0 += 1;
        }

        let mut answer = encode_answer(self.state.csn)?;
        if is_logged {
            self.store_reply(&answer)?;
        }
        // Add the tasks after storing the reply, to keep replay slots small. A retry fetches them separately.
        if !self.claimed_tasks.is_empty() {
            answer = self.attach_claimed_tasks(&answer)?;
        }

        // This has to follow the last record change, because any change can add a deadline.
        self.update_deadline_hints()?;

        let images = self.flush_records()?;
        self.flush_index()?;
        if is_logged {
            let stored_blobs = self.flush_blobs()?;
            self.append_event(images, stored_blobs)?;
        }

        self.rows.set_state(&self.state)?;
        Ok(StepOutput {
            answer,
            wakes: self.wakes,
        })
    }

    /// Returns the reply with the records and the inputs of the tasks that the caller has claimed.
    fn attach_claimed_tasks(&mut self, answer: &[u8]) -> TransactionResult<Vec<u8>> {
        let (mut tasks, mut inputs) = (Vec::new(), Vec::new());
        for key in std::mem::take(&mut self.claimed_tasks) {
            let cached = load_record(&mut self.cache, self.rows, Table::Task, &key)?;
            let input = match cached.record::<TaskRecord>()? {
                Some(task) if matches!(task.input_size, Some(..=limits::CLAIMED_INPUT_BYTES)) => {
                    self.rows.blob(&task.input_blob())?
                }
                _ => None,
            };
            tasks.push(cached.bytes.clone().unwrap_or_default());
            inputs.push(input.unwrap_or_default());
        }

        let header = [encode(&self.now)?, encode(&self.new_claims)?].concat();
        Ok(with_claimed_tasks(answer, &header, &tasks, &inputs))
    }

    /// Writes the changed records, which empties the cache. Returns the copies of them that go into the event, where a
    /// deleted record is empty.
    fn flush_records(&mut self) -> TransactionResult<Vec<Image>> {
        let cache = std::mem::take(&mut self.cache);
        let mut images = Vec::new();

        for ((table, key), cached) in cache.into_iter().filter(|(_, cached)| cached.is_changed()) {
            match &cached.bytes {
                Some(record) => self.rows.put(table, &key, record)?,
                None => self.rows.delete(table, &key)?,
            }
            // A replica doesn't need heartbeats, because a failover records one for every live session.
            if table != Table::Pulse {
                images.push(Image {
                    table,
                    key,
                    record: cached.bytes.unwrap_or_default(),
                });
            }
        }
        Ok(images)
    }

    /// Adds and removes the index entries that have changed.
    fn flush_index(&mut self) -> TransactionResult<()> {
        for (entry, sign) in &self.index_delta {
            match sign {
                1 => self.rows.enter(entry)?,
                -1 => self.rows.remove(entry)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Stores the call's blobs unless they were refused, and deletes the blobs of deleted records. Returns the names of
    /// the stored ones.
    fn flush_blobs(&mut self) -> TransactionResult<Vec<String>> {
        let mut stored = Vec::new();
        for (position, blob) in self.call.blobs.iter().enumerate() {
            if !self.refused_blobs.contains(&position) {
                self.rows.put_blob(blob)?;
                stored.push(blob.name.clone());
            }
        }
        for (original, name) in std::mem::take(&mut self.copied_blobs) {
            if let Some(bytes) = self.rows.blob(&original)? {
                stored.push(name.clone());
                self.rows.put_blob(&Blob { name, bytes })?;
            }
        }

        for name in &self.deleted_blobs {
            self.rows.delete_blob(name)?;
        }
        Ok(stored)
    }

    fn append_event(&mut self, images: Vec<Image>, stored_blobs: Vec<String>) -> TransactionResult<()> {
        self.rows.append(&Event {
            csn: self.state.csn,
            at: self.wall,
            client: self.call.client.clone(),
            request: self.call.request,
            actor: self.call.actor.clone(),
            verb: self.call.verb.to_owned(),
            wakes: self.wakes.clone(),
            images,
            texts: stored_blobs,
            gone: self.deleted_blobs.clone(),
        })?;
        Ok(())
    }

    /// Returns whether the transaction changed more than heartbeats. Those are safe to repeat, so they need neither an
    /// event nor a stored reply.
    fn has_changed(&self) -> bool {
        self.cache
            .iter()
            .any(|((table, _), cached)| *table != Table::Pulse && cached.is_changed())
    }
}

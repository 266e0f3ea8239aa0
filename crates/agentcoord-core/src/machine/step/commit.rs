//! The end of a step, which writes all of its changes at once.

use super::{Step, StepResult};
use crate::error::Result;
use crate::ids::Csn;
use crate::op::{encode, with_attachment};
use crate::record::{Event, Image};
use crate::table::Table;

/// The outcome of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepOutput {
    /// The encoded reply.
    pub answer: Vec<u8>,
    /// The topics, such as tickets and approvals, that waiters should check again now that the step has committed.
    pub wakes: Vec<String>,
}

/// Encodes a step's reply once its commit sequence number is known.
pub(crate) type EncodeAnswer = Box<dyn FnOnce(Csn) -> Result<Vec<u8>>>;

impl Step<'_> {
    /// Writes everything. Appends an event if the step changed more than heartbeats, or if the request is a retry.
    pub(crate) fn commit(mut self, encode_answer: EncodeAnswer) -> StepResult<StepOutput> {
        let changed = self.call.again || self.has_changed();
        if changed {
            self.state.csn.0 += 1;
        }

        let mut answer = encode_answer(self.state.csn)?;
        if changed {
            self.store_reply(&answer)?;
        }

        // Add the tasks after storing the reply, to keep replay slots small. A retry fetches them separately.
        if !self.claimed_tasks.is_empty() {
            let stored = |key| self.cache.get(&(Table::Task, key))?.bytes.as_deref();
            let tasks: Vec<&[u8]> = std::mem::take(&mut self.claimed_tasks)
                .into_iter()
                .filter_map(stored)
                .collect();
            answer = with_attachment(&answer, &encode(&self.now)?, &tasks);
        }

        // This has to follow the last record change, because any change can add a deadline.
        self.update_deadline_hints()?;

        let mut images = Vec::new();
        for ((table, key), cached) in self.cache.into_iter().filter(|(_, cached)| cached.is_changed()) {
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

        for (entry, sign) in &self.index_delta {
            match sign {
                1 => self.rows.enter(entry)?,
                -1 => self.rows.remove(entry)?,
                _ => {}
            }
        }

        if changed {
            let mut texts = Vec::new();
            for (position, blob) in self.call.blobs.iter().enumerate() {
                if !self.refused_blobs.contains(&position) {
                    self.rows.put_blob(blob)?;
                    texts.push(blob.name.clone());
                }
            }
            for name in &self.deleted_blobs {
                self.rows.delete_blob(name)?;
            }

            self.rows.append(&Event {
                csn: self.state.csn,
                at: self.wall,
                client: self.call.client.clone(),
                request: self.call.request,
                actor: self.call.actor.clone(),
                verb: self.call.verb.to_owned(),
                wakes: self.wakes.clone(),
                images,
                texts,
                gone: self.deleted_blobs.clone(),
            })?;
        }

        self.rows.set_state(&self.state)?;
        Ok(StepOutput {
            answer,
            wakes: self.wakes,
        })
    }

    /// Returns whether the step changed more than heartbeats. Those are safe to repeat, so they need neither an event
    /// nor a stored reply.
    fn has_changed(&self) -> bool {
        self.cache
            .iter()
            .any(|((table, _), cached)| *table != Table::Pulse && cached.is_changed())
    }
}

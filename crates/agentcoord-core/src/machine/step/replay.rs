//! Replay slots, which give a repeated request its original answer.

use super::{Ruled, Step};
use crate::error::Refusal;
use crate::ids::RequestNo;
use crate::limits;
use crate::record::{ClientRecord, RingRecord};

impl Step<'_> {
    /// Answers a repeated request from its replay slot; none when the request is new.
    pub(crate) fn replay(&mut self) -> Ruled<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, self.call.request);
        let request = self.call.request;
        match self.get::<RingRecord>(&key)? {
            // Void: the client has given the request up, so a late copy must not take effect.
            Some(slot) if slot.request == request && slot.answer.is_empty() => Err(Refusal::TooOld { request }.into()),
            // The stored answer belongs to another body, and the caller would take it for its own.
            Some(slot) if slot.request == request && slot.digest != self.call.digest => {
                Err(Refusal::Reused { request }.into())
            }
            Some(slot) if slot.request == request => Ok(Some(slot.answer)),
            // A newer request has the slot, so nothing says whether this one has happened.
            Some(slot) if slot.request > request => Err(Refusal::TooOld { request }.into()),
            _ => Ok(None),
        }
    }

    /// Finds the answer to another request of this client. A request that has not arrived yet is made void, so that it
    /// does nothing when it does arrive.
    pub(crate) fn answer_or_void(&mut self, request: RequestNo) -> Ruled<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, request);
        match self.get::<RingRecord>(&key)? {
            Some(slot) if slot.request == request && !slot.answer.is_empty() => Ok(Some(slot.answer)),
            Some(slot) if slot.request >= request => Ok(None),
            _ => {
                self.put(
                    &key,
                    &RingRecord {
                        request,
                        digest: String::new(),
                        answer: Vec::new(),
                    },
                )?;
                Ok(None)
            }
        }
    }

    /// Stores the answer in the request's replay slot, and keeps the slots of the client alive.
    pub(super) fn remember(&mut self, answer: &[u8]) -> Ruled<()> {
        let request = self.call.request;
        let slot = RingRecord {
            request,
            digest: self.call.digest.clone(),
            answer: answer.to_vec(),
        };
        self.put(&RingRecord::key(&self.call.client, request), &slot)?;
        let client = self.call.client.as_str().to_owned();
        let expires = self.get::<ClientRecord>(&client)?.map_or(0, |c| c.expires);
        // Prolonged by two hours at a time, so that a busy client writes this record once an hour and not with each
        // request.
        if expires < self.now + limits::REPLAY_TTL {
            self.put(
                &client,
                &ClientRecord {
                    expires: self.now + 2 * limits::REPLAY_TTL,
                },
            )?;
        }
        Ok(())
    }
}

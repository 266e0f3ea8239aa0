//! Replay slots, which give a retried request its original reply.

use super::{Transaction, TransactionResult};
use crate::error::Refusal;
use crate::ids::RequestNo;
use crate::limits;
use crate::record::{ClientRecord, RingRecord};

impl Transaction<'_> {
    /// Returns a retried request's reply from its replay slot, or `None` if the request is new.
    pub(crate) fn replay(&mut self) -> TransactionResult<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, self.call.request);
        let request = self.call.request;

        match self.get::<RingRecord>(&key)? {
            // The client abandoned and voided this request, so a late copy must not take effect.
            Some(slot) if slot.request == request && slot.answer.is_empty() => Err(Refusal::TooOld { request }.into()),
            // The stored reply is for a different request body, and the caller would mistake it for its own.
            Some(slot) if slot.request == request && slot.digest != self.call.digest => {
                Err(Refusal::Reused { request }.into())
            }
            Some(slot) if slot.request == request => Ok(Some(slot.answer)),
            // A newer request has taken the slot, so there's no way to tell whether this one ran.
            Some(slot) if slot.request > request => Err(Refusal::TooOld { request }.into()),
            _ => Ok(None),
        }
    }

    /// Finds the reply to another of this client's requests. If that request hasn't arrived yet, voids it so that it
    /// does nothing when it does.
    pub(crate) fn find_reply_or_void(&mut self, request: RequestNo) -> TransactionResult<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, request);
        match self.get::<RingRecord>(&key)? {
            Some(slot) if slot.request == request && !slot.answer.is_empty() => Ok(Some(slot.answer)),
            Some(slot) if slot.request >= request => Ok(None),
            _ => {
                self.void_slot(&key, request)?;
                Ok(None)
            }
        }
    }

    /// Stores an empty reply in a replay slot, which makes a late copy of the request fail.
    pub(crate) fn void_slot(&mut self, key: &str, request: RequestNo) -> TransactionResult<()> {
        let slot = RingRecord {
            request,
            digest: String::new(),
            answer: Vec::new(),
        };
        self.put(key, &slot)
    }

    /// Stores the reply in the request's replay slot, and keeps the client's slots alive.
    pub(super) fn store_reply(&mut self, answer: &[u8]) -> TransactionResult<()> {
        let request = self.call.request;
        let slot = RingRecord {
            request,
            digest: self.call.digest.clone(),
            answer: answer.to_vec(),
        };
        self.put(&RingRecord::key(&self.call.client, request), &slot)?;

        let client = self.call.client.as_str().to_owned();
        let expires = self.get::<ClientRecord>(&client)?.map_or(0, |record| record.expires);
        // Extend by two hours at a time, so that a busy client writes this record once an hour instead of on every
        // request.
        if expires < self.now + limits::REPLAY_TTL {
            let expires = self.now + 2 * limits::REPLAY_TTL;
            self.put(&client, &ClientRecord { expires })?;
        }
        Ok(())
    }
}

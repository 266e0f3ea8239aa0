//! The rule that voids a request that won't be retried.

use crate::error::Policy;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::op::Actor;
use crate::record::{ClientRecord, RingRecord};
use crate::request::{VoidRequest, Voided};

pub(super) fn void(txn: &mut Transaction<'_>, request: VoidRequest) -> TransactionResult<Voided> {
    if txn.call.actor != Actor::System {
        return Err(Policy::SystemOnly.into());
    }

    let key = RingRecord::key(&request.client, request.request);
    // The slot holds this request's reply or a newer one's, so a late copy will be replayed or refused and do nothing.
    let slot = txn.get::<RingRecord>(&key)?;
    if slot.is_some_and(|slot| slot.request >= request.request) {
        return Ok(Voided { settled: true });
    }

    txn.void_slot(&key, request.request)?;

    // This record ensures that the slot is deleted like any other once its client has been inactive for long enough.
    if txn.get::<ClientRecord>(request.client.as_str())?.is_none() {
        let expires = txn.now + 2 * limits::REPLAY_TTL;
        txn.put(request.client.as_str(), &ClientRecord { expires })?;
    }
    Ok(Voided { settled: false })
}

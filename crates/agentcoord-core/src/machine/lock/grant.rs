//! Stores locks.

use crate::ids::Ticket;
use crate::lock::Grant;
use crate::machine::lock::blockers::Lineage;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::{LockRecord, LockTicketRecord};
use crate::time::LeaseMs;

/// Stores the lock for a request. If `offer` is set, the lock must be confirmed by that time.
pub(super) fn grant_lock(
    txn: &mut Transaction<'_>,
    ticket: &Ticket,
    request: &LockTicketRecord,
    owners: &mut Lineage<'_>,
    offer: Option<LeaseMs>,
) -> TransactionResult<LockRecord> {
    let id = txn.next_token()?;
    // An offer has its own deadline. The TTL starts when the waiter confirms.
    let ttl = if offer.is_some() { None } else { request.ttl };

    let lock = LockRecord {
        number: id,
        // Inherit the token, so that an external resource sees a single holder and accepts both owners.
        token: owners.inherited_token(txn, &request.paths)?.unwrap_or(id),
        session: request.session.clone(),
        owner: request.owner.clone(),
        agent: request.agent.clone(),
        name: request.name.clone(),
        mode: request.mode,
        paths: request.paths.clone(),
        since: txn.wall,
        ticket: ticket.clone(),
        intent: request.intent.clone(),
        deadline: deadline_after(txn, ttl),
        offer,
        checkout: request.checkout.clone(),
    };

    txn.put(&id.to_string(), &lock)?;
    Ok(lock)
}

pub(super) fn deadline_after(txn: &Transaction<'_>, ttl: Option<u64>) -> Option<LeaseMs> {
    ttl.map(|ttl| txn.now + ttl)
}

pub(super) fn describe_grant(txn: &Transaction<'_>, lock: &LockRecord, reacquired: bool) -> Grant {
    Grant {
        number: lock.number,
        token: lock.token,
        paths: lock.paths.clone(),
        mode: lock.mode,
        ticket: lock.ticket.clone(),
        deadline_at: lock.deadline.map(|at| txn.state.clock.wall_at(at)),
        reacquired,
    }
}

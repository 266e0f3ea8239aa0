//! Stores locks.

use crate::ids::Ticket;
use crate::machine::lock::blockers::Above;
use crate::machine::step::{Ruled, Step};
use crate::record::{LockRecord, LockTicketRecord};
use crate::time::LeaseMs;

/// Stores the lock for a request. If `offer` is set, the lock must be confirmed by that time.
pub(super) fn grant(
    step: &mut Step<'_>,
    ticket: &Ticket,
    asked: &LockTicketRecord,
    above: &mut Above<'_>,
    offer: Option<LeaseMs>,
) -> Ruled<LockRecord> {
    let id = step.next_token()?;
    let lock = LockRecord {
        number: id,
        // Inherit the token, so that an external resource sees a single holder and accepts both owners.
        token: above.token(step, &asked.paths)?.unwrap_or(id),
        session: asked.session.clone(),
        owner: asked.owner.clone(),
        agent: asked.agent.clone(),
        name: asked.name.clone(),
        mode: asked.mode,
        paths: asked.paths.clone(),
        since: step.wall,
        ticket: ticket.clone(),
        intent: asked.intent.clone(),
        // An offer has its own deadline. The TTL starts when the waiter confirms.
        deadline: if offer.is_some() {
            None
        } else {
            deadline(step, asked.ttl)
        },
        offer,
        checkout: asked.checkout.clone(),
    };
    step.put(&id.to_string(), &lock)?;
    Ok(lock)
}

pub(super) fn deadline(step: &Step<'_>, ttl: Option<u64>) -> Option<LeaseMs> {
    ttl.map(|ttl| step.now + ttl)
}

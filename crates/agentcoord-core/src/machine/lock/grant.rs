//! Stores locks.

use crate::ids::Ticket;
use crate::machine::lock::blockers::Above;
use crate::machine::step::{Ruled, Step};
use crate::record::{LockRecord, LockTicketRecord};
use crate::time::LeaseMs;

/// Stores the lock of a request. With `offer` the lock must be confirmed before that time.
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
        // An outside resource then sees one holder, and refuses neither of the two owners.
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
        // An offer has an end of its own. The time to live begins when the waiter confirms.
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

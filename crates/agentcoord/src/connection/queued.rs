//! Waiting without polling. A queued request has a ticket in the backend, which the client confirms after a wake-up or
//! when the next deadline is due. A dropped request is withdrawn by its request number.
//!
//! A wake-up doesn't carry the lock itself. If it did, an agent could start working before its host had journaled the
//! lock, and another agent could be granted the same lock if Redis failed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord_core::ids::Ticket;
use agentcoord_core::lock::{Acquire, ConfirmLock};
use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::task::{Claim, ConfirmTask};
use agentcoord_core::{Disposition, Error, Result, boxed};

use super::cancellations::{Cancellation, CancelledRequest, InFlight};
use super::housekeeping::Blockers;
use super::{Connection, SAFETY};
use crate::engine::Style;

/// The most that [`SAFETY`] is stretched to for a client with many waits.
const SAFETY_OF_MANY: Duration = Duration::from_secs(30);
/// The spacing between one client's checks, as far as the upper limit allows.
const CHECKS_APART: Duration = Duration::from_millis(500);

/// The outcome of a request that can be queued. Its type determines whether the queue is for locks or claims.
pub(crate) trait QueuedReply: Sized {
    type Confirm: Verb<Reply = Self>;
    fn confirm(ticket: Ticket) -> Self::Confirm;
    /// If the request is waiting, returns its ticket and the milliseconds until the next deadline.
    fn queued(&self) -> Option<(Ticket, Option<u64>)>;
    /// Returns whether a request that isn't waiting was blocked by current holders.
    fn is_blocked(&self) -> bool;
    fn cancellation(actor: Actor, left: CancelledRequest) -> Cancellation;
}

impl QueuedReply for Acquire {
    type Confirm = ConfirmLock;

    fn confirm(ticket: Ticket) -> ConfirmLock {
        ConfirmLock { ticket }
    }

    fn queued(&self) -> Option<(Ticket, Option<u64>)> {
        match self {
            Self::Queued { ticket, tick_in } => Some((ticket.clone(), *tick_in)),
            Self::Granted(_) | Self::Contended { .. } | Self::Deadlock { .. } | Self::Lapsed { .. } | Self::Free => {
                None
            }
        }
    }

    fn is_blocked(&self) -> bool {
        matches!(self, Self::Contended { .. })
    }

    fn cancellation(actor: Actor, left: CancelledRequest) -> Cancellation {
        Cancellation::Lock(actor, left)
    }
}

impl QueuedReply for Claim {
    type Confirm = ConfirmTask;

    fn confirm(ticket: Ticket) -> ConfirmTask {
        ConfirmTask { ticket }
    }

    fn queued(&self) -> Option<(Ticket, Option<u64>)> {
        match self {
            Self::Queued { ticket, tick_in } => Some((ticket.clone(), *tick_in)),
            Self::Claimed(_) | Self::Nothing { .. } | Self::Lapsed { .. } => None,
        }
    }

    fn is_blocked(&self) -> bool {
        matches!(self, Self::Nothing { .. })
    }

    fn cancellation(actor: Actor, left: CancelledRequest) -> Cancellation {
        Cancellation::Task(actor, left)
    }
}

/// Returns the check interval for a client with this many waits.
fn safety(blockers: &Blockers, waits: usize) -> Duration {
    match blockers {
        // Checking on a lock can grant it or detect a deadlock, without any wake-up.
        Blockers::Holders(_) => SAFETY,
        Blockers::Workers(_) => {
            let turns = u32::try_from(waits).unwrap_or(u32::MAX);
            CHECKS_APART.saturating_mul(turns).clamp(SAFETY, SAFETY_OF_MANY)
        }
    }
}

/// Sends a request and waits for its turn. `wait` is the request's own time limit, in milliseconds.
///
/// There may be no leader to evict the sessions of dead processes, so a command evicts any that are blocking its
/// request and then tries once more.
#[boxed]
pub(super) async fn queue<V: Verb<Reply: QueuedReply> + Clone>(
    connection: &Connection,
    actor: &Actor,
    body: V,
    wait: Option<u64>,
    blockers: &Blockers,
) -> Result<V::Reply> {
    let outcome = wait_in_queue(connection, actor, body.clone(), wait, blockers).await;
    let is_blocked = match &outcome {
        Ok(reply) => reply.is_blocked(),
        Err(error) => matches!(error, Error::Held { .. }),
    };
    let is_command = connection.engine().style() == Style::OneShot;
    if is_blocked && is_command && connection.evict_dead(blockers).await > 0 {
        return wait_in_queue(connection, actor, body, wait, blockers).await;
    }
    outcome
}

#[boxed]
async fn wait_in_queue<V: Verb<Reply: QueuedReply>>(
    connection: &Connection,
    actor: &Actor,
    body: V,
    wait: Option<u64>,
    blockers: &Blockers,
) -> Result<V::Reply> {
    // A backend outage doesn't cut the wait short of its own limit.
    let deadline = wait.map(|wait| Instant::now() + Duration::from_millis(wait));
    let connection = &connection.waiting_until(deadline.map(Into::into));
    let request = connection.next_number().await;
    let number = request.number;
    let ticket = Ticket::of(connection.client(), number);
    // Subscribe before sending the request, because a wake-up can arrive ahead of the reply.
    let interest = connection.notifications().subscribe(ticket.as_str());
    // Wake-ups sent before this client subscribes are missed.
    let mut subscribed_on = connection.subscribed();
    let (mut switches, mut subscribe_retries) = (None, None);
    let mut checks_blockers = connection.engine().style() == Style::OneShot;
    let _counted = Arc::clone(connection.waits());
    let withdraw = |left| Some(V::Reply::cancellation(actor.clone(), left));
    let if_dropped = withdraw(CancelledRequest::asked(request));
    let mut flight = InFlight {
        cancellations: connection.cancellations(),
        if_dropped,
    };
    let mut is_queued = false;
    let mut outcome = connection.send(number, actor, body).await;
    loop {
        let reply = match outcome {
            Ok(reply) => reply,
            Err(error) => {
                // A refused request left nothing behind. A queued one, or one with an unknown outcome, is withdrawn.
                if error.disposition() == Disposition::Permanent && !is_queued {
                    flight.if_dropped = None;
                }
                return Err(error);
            }
        };
        let Some((ticket, tick_in)) = reply.queued() else {
            flight.if_dropped = None;
            return Ok(reply);
        };
        // From here on, the ticket identifies the request. Its number is released, because a wait can outlast the
        // window of 256 requests.
        flight.if_dropped = withdraw(CancelledRequest::waiting(number, None));
        is_queued = true;
        let switches = switches.get_or_insert_with(|| connection.engine().switches());
        let subscribed = match connection.subscribe_to_tickets().await {
            Ok(opening) => {
                subscribe_retries = None;
                // After a new subscription, confirm immediately, because the wake-up may already have been sent.
                subscribed_on.replace(opening) == Some(opening)
            }
            // Wake-ups are unavailable for the moment. The next check also finds out which backend is active.
            Err(error) => {
                subscribe_retries
                    .get_or_insert_with(|| connection.retry_limit())
                    .wait_or_fail(error)
                    .await?;
                false
            }
        };
        // A command checks for dead sessions before it waits. Other processes check if no wake-up arrives, in case the
        // leader is suspended or missing.
        if checks_blockers {
            connection.evict_dead(blockers).await;
        }
        checks_blockers = false;
        if subscribed {
            let safety = safety(blockers, Arc::strong_count(connection.waits()) - 1);
            let pause = tick_in.map_or(safety, |ms| Duration::from_millis(ms.saturating_add(1)).min(safety));
            tokio::select! {
                () = interest.changed() => {}
                // The backend has changed, and the new one has the ticket too.
                _ = switches.changed() => {}
                () = tokio::time::sleep(pause) => checks_blockers = matches!(blockers, Blockers::Holders(_)),
            }
        }
        let confirm = connection.next_number().await;
        let confirm_number = confirm.number;
        // Record this before sending. If the reply is lost, only the stored copy names the lock that was granted.
        flight.if_dropped = withdraw(CancelledRequest::waiting(number, Some(confirm)));
        outcome = connection.send(confirm_number, actor, V::Reply::confirm(ticket)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_waits_for_tasks_look_more_seldom() {
        let of_workers = |waits| safety(&Blockers::Workers(None), waits);
        assert_eq!([1, 10].map(of_workers), [SAFETY; 2]);
        assert_eq!(of_workers(32), Duration::from_secs(16));
        assert_eq!([60, 5_000, usize::MAX].map(of_workers), [SAFETY_OF_MANY; 3]);
        assert_eq!(safety(&Blockers::Holders(Vec::new()), 5_000), SAFETY);
    }
}

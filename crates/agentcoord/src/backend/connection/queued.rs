//! Waiting without polling. A queued request has a ticket in the backend, which the client confirms after a wake-up or
//! when the next deadline is due. A dropped request is withdrawn by its request number.
//!
//! A wake-up doesn't carry the lock itself. If it did, an agent could start working before its host had journaled the
//! lock, and another agent could be granted the same lock if Redis failed.

use std::time::{Duration, Instant};

use agentcoord_core::ids::Ticket;
use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, WaitLock};
use agentcoord_core::op::{Actor, Verb};
use agentcoord_core::task::{Claim, ClaimTask, ConfirmTask};
use agentcoord_core::time::millis;
use agentcoord_core::{Disposition, Error, Result, boxed};
use tokio::sync::watch;

use super::cancellations::{Cancellation, CancelledRequest, InFlight};
use super::claims::{ClaimReply, Claiming};
use super::housekeeping::Blockers;
use super::retry_limit::RetryLimit;
use super::{Connection, LEADER_INTERVAL, RECHECK_INTERVAL};
use crate::backend::engine::notifications::Interest;

/// The longest that a wait for a task goes without a check, however many others its client has.
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// A request that can be queued.
pub(crate) trait QueuedRequest: Verb<Reply: QueuedReply> + Clone {
    /// Returns its time limit in milliseconds, which is `None` if it waits indefinitely.
    fn wait_mut(&mut self) -> &mut Option<u64>;
}

impl QueuedRequest for AcquireLock {
    fn wait_mut(&mut self) -> &mut Option<u64> {
        &mut self.wait
    }
}

impl QueuedRequest for WaitLock {
    fn wait_mut(&mut self) -> &mut Option<u64> {
        &mut self.wait
    }
}

impl QueuedRequest for Claiming<ClaimTask> {
    fn wait_mut(&mut self) -> &mut Option<u64> {
        &mut self.0.wait
    }
}

/// The outcome of a request that can be queued. Its type determines whether the queue is for locks or claims.
pub(crate) trait QueuedReply: Sized {
    type Confirm: Verb<Reply = Self>;
    fn confirm(ticket: Ticket) -> Self::Confirm;
    /// If the request is waiting, returns its ticket and the milliseconds until the next deadline.
    fn queued(&self) -> Option<(Ticket, Option<u64>)>;
    /// Returns whether a request that isn't waiting was blocked by current holders.
    fn is_blocked(&self) -> bool;
    /// Returns whether the backend no longer has the request's ticket.
    fn has_lapsed(&self) -> bool;
    fn cancellation(actor: Actor, cancelled: CancelledRequest) -> Cancellation;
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

    fn has_lapsed(&self) -> bool {
        matches!(self, Self::Lapsed { .. })
    }

    fn cancellation(actor: Actor, cancelled: CancelledRequest) -> Cancellation {
        Cancellation::Lock(actor, cancelled)
    }
}

impl QueuedReply for ClaimReply<Claim> {
    type Confirm = Claiming<ConfirmTask>;

    fn confirm(ticket: Ticket) -> Self::Confirm {
        Claiming(ConfirmTask { ticket })
    }

    fn queued(&self) -> Option<(Ticket, Option<u64>)> {
        match &self.reply {
            Claim::Queued { ticket, tick_in } => Some((ticket.clone(), *tick_in)),
            Claim::Claimed(_) | Claim::Nothing { .. } | Claim::Lapsed { .. } => None,
        }
    }

    fn is_blocked(&self) -> bool {
        matches!(self.reply, Claim::Nothing { .. })
    }

    fn has_lapsed(&self) -> bool {
        matches!(self.reply, Claim::Lapsed { .. })
    }

    fn cancellation(actor: Actor, cancelled: CancelledRequest) -> Cancellation {
        Cancellation::Task(actor, cancelled)
    }
}

/// Sends a request and waits until it's granted, refused or out of time.
///
/// A refusal may be out of date: the leader may not have noticed a dead process yet, and a transaction only processes a
/// few of the things that are due. So the caller only gets one from a backend that has caught up.
#[boxed]
pub(super) async fn send_and_wait<V: QueuedRequest>(
    connection: &Connection,
    actor: &Actor,
    body: V,
    blockers: &Blockers,
) -> Result<V::Reply> {
    let outcome = wait_until_deadline(connection, actor, body.clone(), blockers).await;

    let is_blocked = match &outcome {
        Ok(reply) => reply.is_blocked(),
        Err(error) => matches!(error, Error::Held { .. }),
    };
    if !is_blocked {
        return outcome;
    }

    // Ask again even if there was nothing left to do, because the leader may just have done it.
    connection.catch_up(blockers).await?;
    wait_until_deadline(connection, actor, body, blockers).await
}

/// Waits in the queue, and joins it again if the ticket lapses early. A ticket that Redis has lost looks just like one
/// that has timed out, so only our own clock can tell them apart.
async fn wait_until_deadline<V: QueuedRequest>(
    connection: &Connection,
    actor: &Actor,
    mut body: V,
    blockers: &Blockers,
) -> Result<V::Reply> {
    let started = Instant::now();
    let limit = *body.wait_mut();
    let mut time_left = limit;

    loop {
        let reply = wait_in_queue(connection, actor, body.clone(), time_left, blockers).await?;

        time_left = limit.map(|limit| limit.saturating_sub(millis(started.elapsed())));
        // A request that doesn't wait only lapses if its search takes more than one transaction.
        let has_timed_out = time_left == Some(0) && *body.wait_mut() != Some(0);
        if !reply.has_lapsed() || has_timed_out {
            return Ok(reply);
        }
        *body.wait_mut() = time_left;
    }
}

/// Sends a request, and keeps confirming its ticket for as long as the backend says that it's queued.
///
/// Whenever this awaits a reply or a wake-up, `in_flight` says how to withdraw the request if the future is dropped.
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

    let request = connection.reserve_request_number().await;
    let number = request.number;
    let ticket = Ticket::of(connection.client(), number);

    // Start listening before sending the request, because a wake-up can arrive ahead of the reply.
    let mut waiter = Waiter::new(connection, &ticket, wait, blockers);
    let _wait_guard = connection.waits().begin(number);

    let withdraw = |cancelled| Some(V::Reply::cancellation(actor.clone(), cancelled));
    let mut in_flight = InFlight {
        cancellations: connection.cancellations(),
        if_dropped: withdraw(CancelledRequest::sent(request)),
    };
    let mut is_queued = false;
    let mut outcome = connection.send(number, actor, body).await;

    loop {
        let reply = match outcome {
            Ok(reply) => reply,
            Err(error) => {
                // A refused request left nothing behind. A queued one, or one with an unknown outcome, is withdrawn.
                if error.disposition() == Disposition::Permanent && !is_queued {
                    in_flight.if_dropped = None;
                }
                return Err(error);
            }
        };
        let Some((ticket, tick_in)) = reply.queued() else {
            in_flight.if_dropped = None;
            return Ok(reply);
        };

        // From here on, the ticket identifies the request. Its number is released, because a wait can outlast the
        // window of 256 requests.
        in_flight.if_dropped = withdraw(CancelledRequest::queued(number, None));
        is_queued = true;

        waiter.wait_until_confirm_is_due(tick_in, deadline).await?;

        let confirm = connection.reserve_request_number().await;
        let confirm_number = confirm.number;
        // Record this before sending. If the reply is lost, only the stored copy names the lock that was granted.
        in_flight.if_dropped = withdraw(CancelledRequest::queued(number, Some(confirm)));
        outcome = connection.send(confirm_number, actor, V::Reply::confirm(ticket)).await;
    }
}

/// Decides when a queued request should confirm its ticket.
struct Waiter<'a> {
    connection: &'a Connection,
    blockers: &'a Blockers,
    /// `None` until the request is queued, because watching for backend switches takes a thread.
    switches: Option<watch::Receiver<u64>>,
    subscription: TicketSubscription,
    wake_ups: Interest,
    /// Whether to evict dead blockers before the next pause, instead of leaving that to the leader.
    should_check_blockers: bool,
}

impl<'a> Waiter<'a> {
    /// Starts listening for a ticket's wake-ups. `wait` is the request's time limit in milliseconds.
    fn new(connection: &'a Connection, ticket: &Ticket, wait: Option<u64>, blockers: &'a Blockers) -> Self {
        let wake_ups = connection.notifications().subscribe(ticket.as_str());
        let subscription = TicketSubscription {
            serial: connection.subscribed_serial(),
            retries: None,
        };

        Self {
            connection,
            blockers,
            switches: None,
            subscription,
            wake_ups,
            should_check_blockers: !connection.can_rely_on_leader(wait.map_or(Duration::MAX, Duration::from_millis)),
        }
    }

    /// Waits for a wake-up, a backend switch or the [next check](wait_for_check). If a wake-up may have been missed,
    /// this doesn't wait for any of them.
    async fn wait_until_confirm_is_due(&mut self, tick_in: Option<u64>, deadline: Option<Instant>) -> Result<()> {
        let connection = self.connection;
        let switches = self
            .switches
            .get_or_insert_with(|| connection.engine().watch_switches());
        let coverage = self.subscription.renew(connection).await?;

        if self.should_check_blockers {
            connection.evict_dead(self.blockers).await;
            self.should_check_blockers = false;
        }

        if coverage == Coverage::Interrupted {
            return Ok(());
        }

        tokio::select! {
            () = self.wake_ups.changed() => {}
            // The backend has changed, and the new one has the ticket too.
            _ = switches.changed() => {}
            () = wait_for_check(connection, self.blockers, tick_in, deadline) => {
                // A wait for a lock checks on the holders itself, in case the leader is suspended or missing.
                self.should_check_blockers = matches!(self.blockers, Blockers::Holders(_));
            }
        }
        Ok(())
    }
}

/// Waits until a request should be checked without a wake-up: periodically, at its own `deadline`, or at the backend's
/// next one, which is `tick_in` milliseconds away.
async fn wait_for_check(connection: &Connection, blockers: &Blockers, tick_in: Option<u64>, deadline: Option<Instant>) {
    // The extra millisecond makes sure that the deadline has passed.
    let mut pause = tick_in.map_or(Duration::MAX, |ms| Duration::from_millis(ms.saturating_add(1)));

    // Checking on a lock can grant it or detect a deadlock, without any wake-up.
    if let Blockers::Holders(_) = blockers {
        return tokio::time::sleep(pause.min(RECHECK_INTERVAL)).await;
    }

    // A process with a session has a leader, which takes care of the deadlines that it learns of in time.
    let has_leader = connection.weak_upkeep().strong_count() > 0;
    if has_leader && pause > LEADER_INTERVAL {
        pause = pause.max(deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now())));
    }

    let spacing = if has_leader {
        2 * RECHECK_INTERVAL
    } else {
        RECHECK_INTERVAL
    };
    tokio::select! {
        () = tokio::time::sleep(pause.min(MAX_CHECK_INTERVAL)) => {}
        () = connection.waits().take_turn(spacing) => {}
    }
}

/// What one wait knows about its client's subscription to wake-ups.
struct TicketSubscription {
    /// The serial number of the opened backend on which the client was last known to be subscribed.
    serial: Option<u64>,
    /// The limit on retries, while subscribing keeps failing.
    retries: Option<RetryLimit>,
}

/// Whether a client has been subscribed the whole time since its last request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    Continuous,
    /// The subscription is new or has failed, so a wake-up may have been missed.
    Interrupted,
}

impl TicketSubscription {
    /// Subscribes on the active backend, unless the client is already subscribed there.
    async fn renew(&mut self, connection: &Connection) -> Result<Coverage> {
        match connection.subscribe_to_tickets().await {
            Ok(serial) => {
                self.retries = None;
                if self.serial == Some(serial) {
                    return Ok(Coverage::Continuous);
                }
                self.serial = Some(serial);
            }
            // Wake-ups are unavailable for the moment. The next confirmation also finds out which backend is active.
            Err(error) => {
                let retries = self.retries.get_or_insert_with(|| connection.retry_limit());
                retries.wait_or_fail(error).await?;
            }
        }
        Ok(Coverage::Interrupted)
    }
}

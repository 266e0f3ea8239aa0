//! The rules for file locks. Locks are exclusive or shared, cover files or subtrees, and are granted all or nothing, in
//! FIFO order.
//!
//! A request is checked when it's made, when one of its blockers goes away ([`handover`]), and when its caller asks
//! again ([`confirm`]). It's granted if nothing blocks it ([`blockers`]), and refused if it would deadlock
//! ([`deadlock`]). A waiter that polls occasionally therefore doesn't depend on any other check.

mod blockers;
mod deadlock;
mod grant;
mod handover;
mod held;
mod overlap;
mod release;

pub(super) use blockers::is_held_by_others;
use blockers::{Blocker, Lineage, MAX_CONFLICTS, find_blockers};
use deadlock::{Cycle, find_cycle};
use grant::{deadline_after, describe_grant, grant_lock};
pub(super) use handover::{hand_over_paths, resume_handover};
pub(super) use held::{check_fence, handle_due, release, renew, revoke, withdraw};
use overlap::conflicting_kinds;
pub(crate) use overlap::{overlapping_holder_ranges, overlapping_ranges};
use release::free_paths;
pub(super) use release::{notify_session, release_claim_locks, release_lock, remove_waiter, time_out_waiter};

use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, Ticket};
use crate::limits;
use crate::lock::{Acquire, AcquireLock, ConfirmLock, Conflict, Look, WaitLock};
use crate::machine::transaction::{Transaction, TransactionError, TransactionResult};
use crate::owner::{Lane, ancestors_and_self};
use crate::record::{LockRecord, LockTicketRecord, SessionRecord, TaskRecord};
use crate::time::NEVER;

/// The place in the queue that's ahead of all others. A request that has it only waits for holders.
const FRONT_OF_QUEUE: u64 = 0;
/// How many requests one transaction moves there. Any cycles that remain are found when their waiters ask again.
const MAX_MOVES: usize = 8;

pub(super) fn acquire(txn: &mut Transaction<'_>, request: AcquireLock) -> TransactionResult<Acquire> {
    acquire_or_enqueue(txn, request, None)
}

pub(super) fn wait(txn: &mut Transaction<'_>, request: WaitLock) -> TransactionResult<Acquire> {
    acquire_or_enqueue(txn, request.into(), Some(Look::Waiting))
}

/// Grants or queues a new request, or returns its blockers if it doesn't want to wait.
fn acquire_or_enqueue(txn: &mut Transaction<'_>, body: AcquireLock, look: Option<Look>) -> TransactionResult<Acquire> {
    let actor = txn.require_actor()?;
    let mut request = LockTicketRecord {
        // Behind all waiters, until the request gets its own place in the queue.
        seq: NEVER,
        owner: resolve_owner(txn, &actor.id, &actor.session, &body.lane)?,
        session: actor.id,
        agent: actor.session.agent,
        name: actor.session.name,
        mode: body.mode,
        paths: body.paths,
        since: txn.wall,
        intent: body.intent,
        ttl: body.ttl,
        deadline: deadline_after(txn, body.wait),
        offered: None,
        look,
        checkout: body.checkout,
    };

    let ticket = Ticket::of(&txn.call.client, txn.call.request);
    let blockers = match try_acquire(txn, &ticket, &request)? {
        Attempt::Succeeded(reply) => return Ok(reply),
        // No blocker was found, but the search was incomplete.
        Attempt::Blocked(blockers) if blockers.is_empty() => return Err(Policy::TooComplex.into()),
        Attempt::Blocked(blockers) => blockers,
    };

    if body.wait == Some(0) {
        return refuse_or_pass(txn, &ticket, request, blockers);
    }

    request.seq = txn.next_seq();
    // Check before storing the request. This reply isn't a refusal, so the transaction will commit its changes.
    let cycle = find_cycle(txn, &ticket, &request)?;
    if let Some(Cycle::Deadlock(cycle)) = cycle {
        return Ok(Acquire::Deadlock { cycle });
    }

    txn.put(ticket.as_str(), &request)?;
    match cycle {
        // This cycle is only due to the order of the queue, which the recheck fixes by moving a waiter to the front.
        Some(_) => recheck_waiter(txn, ticket, request, MAX_MOVES),
        None => queued_reply(txn, ticket, &request, &blockers),
    }
}

/// Answers a blocked request that doesn't wait.
///
/// If only waiters block it, and they're themselves waiting for the requester, it goes ahead of them and is granted.
/// They couldn't get their locks before the requester is done anyway.
fn refuse_or_pass(
    txn: &mut Transaction<'_>,
    ticket: &Ticket,
    mut request: LockTicketRecord,
    blockers: Vec<Blocker>,
) -> TransactionResult<Acquire> {
    let has_no_holders = blockers.iter().all(|blocker| matches!(blocker, Blocker::Waiter(..)));
    if has_no_holders && find_cycle_within_limit(txn, ticket, &request)?.is_some() {
        request.seq = FRONT_OF_QUEUE;
        if let Attempt::Succeeded(reply) = try_acquire(txn, ticket, &request)? {
            return Ok(reply);
        }
    }

    let conflicts = blockers
        .into_iter()
        .map(|blocker| describe_conflict(txn, blocker))
        .collect();
    Ok(Acquire::Contended { conflicts })
}

/// Searches for a cycle, and finds none if the search is too complex.
fn find_cycle_within_limit(
    txn: &mut Transaction<'_>,
    ticket: &Ticket,
    request: &LockTicketRecord,
) -> TransactionResult<Option<Cycle>> {
    match find_cycle(txn, ticket, request) {
        Err(TransactionError::Refused(_)) => Ok(None),
        found => found,
    }
}

/// Builds the owner path for a session's lane. A claim's lane is refused once the claim has ended.
pub(super) fn resolve_owner(
    txn: &mut Transaction<'_>,
    session: &Id,
    record: &SessionRecord,
    lane: &Lane,
) -> TransactionResult<String> {
    // Ending the claim released its locks. One acquired afterwards would last until the session ends.
    if let Some((key, token)) = lane.parse_claim() {
        let task = txn
            .get::<TaskRecord>(key)?
            .filter(|task| task.session.as_ref() == Some(session));
        let current = task.and_then(|task| task.token);
        if current != Some(token) {
            return Err(Refusal::Stale {
                noun: Noun::Task,
                id: key.to_owned(),
                owner: None,
                current,
            }
            .into());
        }
    }

    let owner = record.owner(session.as_str()) + lane.as_str();
    if ancestors_and_self(&owner).count() > limits::OWNER_DEPTH {
        return Err(Policy::TooDeep.into());
    }
    Ok(owner)
}

enum Attempt {
    Succeeded(Acquire),
    /// Some of the request's blockers, or an empty list if there was too much to examine.
    Blocked(Vec<Blocker>),
}

/// Grants a request if nothing blocks it.
fn try_acquire(txn: &mut Transaction<'_>, ticket: &Ticket, request: &LockTicketRecord) -> TransactionResult<Attempt> {
    let mut owners = Lineage::new(&request.owner);
    // The lock that the owner already has on exactly these paths, if any.
    let mut held = None;
    if request.acquires() {
        held = owners.find_same_lock(txn, request)?;
        if held.is_none() && owners.is_upgrade(txn, request)? {
            return Err(Policy::LockUpgrade.into());
        }
    }

    // Check even if the owner already has this lock, because an owner below it may now hold one of the paths.
    let found = find_blockers(txn, request, conflicting_kinds(request.mode), MAX_CONFLICTS)?;
    if !found.is_clear {
        return Ok(Attempt::Blocked(found.first));
    }
    if !request.acquires() {
        return Ok(Attempt::Succeeded(Acquire::Free));
    }

    let Some(mut lock) = held else {
        let lock = grant_lock(txn, ticket, request, &mut owners, None)?;
        return Ok(Attempt::Succeeded(Acquire::Granted(describe_grant(txn, &lock, false))));
    };
    if request.ttl.is_some() {
        lock.deadline = deadline_after(txn, request.ttl);
        txn.put(&lock.number.to_string(), &lock)?;
    }
    Ok(Attempt::Succeeded(Acquire::Granted(describe_grant(txn, &lock, true))))
}

/// Builds the reply to a queued request, with the earliest deadline among the request and its blockers.
fn queued_reply(
    txn: &mut Transaction<'_>,
    ticket: Ticket,
    request: &LockTicketRecord,
    blockers: &[Blocker],
) -> TransactionResult<Acquire> {
    // Backends have no timers. When one of these deadlines passes, the waiter itself triggers a transaction to process
    // it.
    let mut tick_at = request.deadline;
    for blocker in blockers {
        let Blocker::Holder(_, lock) = blocker else { continue };
        let session = txn.get::<SessionRecord>(lock.session.as_str())?;
        let deadlines = [
            tick_at,
            lock.offer.or(lock.deadline),
            session.map(|session| session.due),
        ];
        tick_at = deadlines.into_iter().flatten().min();
    }

    Ok(Acquire::Queued {
        ticket,
        tick_in: tick_at.map(|at| at.saturating_sub(txn.now)),
    })
}

fn describe_conflict(txn: &Transaction<'_>, blocker: Blocker) -> Conflict {
    match blocker {
        Blocker::Holder(path, lock) => Conflict {
            path,
            agent: lock.agent,
            name: lock.name,
            waiting: false,
            intent: lock.intent,
            since: lock.since,
            deadline_at: lock.deadline.map(|at| txn.state.clock.wall_at(at)),
        },
        Blocker::Waiter(path, waiter) => Conflict {
            path,
            agent: waiter.agent,
            name: waiter.name,
            waiting: true,
            intent: waiter.intent,
            since: waiter.since,
            deadline_at: None,
        },
    }
}

/// Confirms the lock that a waiter was offered, or checks the waiter again.
pub(super) fn confirm(txn: &mut Transaction<'_>, request: ConfirmLock) -> TransactionResult<Acquire> {
    let actor = txn.require_actor()?;
    let ticket = request.ticket;
    let waiter = txn.get::<LockTicketRecord>(ticket.as_str())?;
    let Some(waiter) = waiter.filter(|waiter| waiter.session == actor.id) else {
        return Ok(Acquire::Lapsed { ticket });
    };

    if waiter.look == Some(Look::Free) {
        txn.delete::<LockTicketRecord>(ticket.as_str())?;
        return Ok(Acquire::Free);
    }

    // Without an offer, check the waiter again, because a wake-up may have been lost or a cycle may have formed.
    let Some(id) = waiter.offered else {
        return recheck_waiter(txn, ticket, waiter, MAX_MOVES);
    };

    txn.delete::<LockTicketRecord>(ticket.as_str())?;
    let Some(mut lock) = txn.get::<LockRecord>(&id.to_string())? else {
        return Ok(Acquire::Lapsed { ticket });
    };

    lock.offer = None;
    lock.deadline = deadline_after(txn, waiter.ttl);
    lock.since = txn.wall;
    txn.put(&id.to_string(), &lock)?;
    Ok(Acquire::Granted(describe_grant(txn, &lock, false)))
}

/// Rechecks a waiter that has no offer. Its blockers may be gone, or may now be waiting for it.
fn recheck_waiter(
    txn: &mut Transaction<'_>,
    ticket: Ticket,
    waiter: LockTicketRecord,
    moves_left: usize,
) -> TransactionResult<Acquire> {
    let blockers = match try_acquire(txn, &ticket, &waiter)? {
        Attempt::Succeeded(reply) => {
            txn.delete::<LockTicketRecord>(ticket.as_str())?;
            return Ok(reply);
        }
        Attempt::Blocked(blockers) => blockers,
    };

    // A request that has become too complex to search keeps waiting, since it was already accepted.
    match find_cycle_within_limit(txn, &ticket, &waiter)? {
        Some(Cycle::Deadlock(cycle)) => {
            remove_waiter(txn, ticket.as_str())?;
            Ok(Acquire::Deadlock { cycle })
        }
        Some(Cycle::QueueOrder(key)) if moves_left > 0 => {
            move_to_front(txn, &key)?;
            let waiter = txn.get(ticket.as_str())?.unwrap_or(waiter);
            recheck_waiter(txn, ticket, waiter, moves_left - 1)
        }
        _ => queued_reply(txn, ticket, &waiter, &blockers),
    }
}

/// Moves a waiter ahead of all others. If no holder blocks it, it's offered its lock by the end of the transaction.
fn move_to_front(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut waiter) = txn.get::<LockTicketRecord>(key)? else {
        return Ok(());
    };
    waiter.seq = FRONT_OF_QUEUE;
    free_paths(txn, &waiter.paths);
    txn.put(key, &waiter)
}

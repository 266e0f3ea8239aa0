//! The rules for file locks. Locks are exclusive or shared, cover files or subtrees, and are granted all or nothing, in
//! FIFO order.
//!
//! A request is checked when it's made, when one of its blockers goes away ([`handover`]), and when its caller asks
//! again ([`confirm`]). It's granted if nothing blocks it ([`blockers`]), and refused if it would wait for itself
//! ([`deadlock`]). A waiter that polls occasionally therefore doesn't depend on any other check.

mod blockers;
mod deadlock;
mod grant;
mod handover;
mod overlap;
mod release;

pub(super) use blockers::is_held_by_others;
use blockers::{Above, Blocker, CONFLICTS, blockers};
use grant::{deadline, grant};
pub(super) use handover::{hand_over, resume};
use overlap::holders_and_waiters;
pub(super) use release::{drop_lock, drop_ticket, end_claim, give_up, notify};
use release::{leave, take_away, take_path};

use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, RequestNo, Ticket, Token};
use crate::limits;
use crate::lock::{
    Acquire, AcquireLock, ConfirmLock, Conflict, Grant, LockPath, Look, ReleaseLock, Released, RenewLock, RevokeLock,
    Revoked, WaitLock, WithdrawLock,
};
use crate::machine::audit;
use crate::machine::step::{Acting, Ruled, Step, Stop};
use crate::op::{Actor, Answer, decode};
use crate::owner::{Lane, lineage};
use crate::record::{LockRecord, LockTicketRecord, SessionRecord, TaskRecord};
use crate::table::{Range, index};
use crate::time::NEVER;

pub(super) fn acquire(step: &mut Step<'_>, body: AcquireLock) -> Ruled<Acquire> {
    take_or_wait(step, body, None)
}

pub(super) fn wait(step: &mut Step<'_>, body: WaitLock) -> Ruled<Acquire> {
    take_or_wait(step, body.into(), Some(Look::Waiting))
}

/// Grants or queues a new request, or returns its blockers if it doesn't want to wait.
fn take_or_wait(step: &mut Step<'_>, body: AcquireLock, look: Option<Look>) -> Ruled<Acquire> {
    let acting = step.acting()?;
    let mut asked = LockTicketRecord {
        // Behind all waiters, until the request gets its own place in the queue.
        seq: NEVER,
        owner: owner(step, &acting.id, &acting.session, &body.lane)?,
        session: acting.id,
        agent: acting.session.agent,
        name: acting.session.name,
        mode: body.mode,
        paths: body.paths,
        since: step.wall,
        intent: body.intent,
        ttl: body.ttl,
        deadline: deadline(step, body.wait),
        offered: None,
        look,
        checkout: body.checkout,
    };
    let ticket = Ticket::of(&step.call.client, step.call.request);
    let in_the_way = match try_lock(step, &ticket, &asked)? {
        Ok(answer) => return Ok(answer),
        // No blocker was found, but the search was incomplete.
        Err(in_the_way) if in_the_way.is_empty() => return Err(Policy::TooComplex.into()),
        Err(in_the_way) => in_the_way,
    };
    // A request that doesn't wait can't close a cycle, so skip the search.
    if body.wait == Some(0) {
        let conflicts = in_the_way.into_iter().map(|blocker| conflict(step, blocker)).collect();
        return Ok(Acquire::Contended { conflicts });
    }
    asked.seq = step.next_seq();
    // Check before storing the request. This reply isn't a refusal, so the step will commit its changes.
    if let Some(cycle) = deadlock::find_cycle(step, &ticket, &asked)? {
        return Ok(Acquire::Deadlock { cycle });
    }
    step.put(ticket.as_str(), &asked)?;
    queued(step, ticket, &asked, &in_the_way)
}

/// Builds the owner path for a session's lane. A claim's lane is refused once the claim has ended.
pub(super) fn owner(step: &mut Step<'_>, session: &Id, record: &SessionRecord, lane: &Lane) -> Ruled<String> {
    // Ending the claim released its locks. One acquired afterwards would last until the session ends.
    if let Some((key, token)) = lane.claim() {
        let task = step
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
    if lineage(&owner).count() > limits::OWNER_DEPTH {
        return Err(Policy::TooDeep.into());
    }
    Ok(owner)
}

/// Grants a request if nothing blocks it. Otherwise returns some of its blockers, or an empty list if there was too
/// much to examine.
fn try_lock(step: &mut Step<'_>, ticket: &Ticket, asked: &LockTicketRecord) -> Ruled<Result<Acquire, Vec<Blocker>>> {
    let mut above = Above::new(&asked.owner);
    let takes = asked.look.is_none();
    let held = if takes { above.same_lock(step, asked)? } else { None };
    if takes && held.is_none() && above.forbid(step, asked)? {
        return Err(Policy::LockUpgrade.into());
    }
    // Check even if the owner already has this lock, because an owner below it may now hold one of the paths.
    let found = blockers(step, asked, holders_and_waiters(asked.mode), CONFLICTS)?;
    if !found.none {
        return Ok(Err(found.first));
    }
    if !takes {
        return Ok(Ok(Acquire::Free));
    }
    let Some(mut lock) = held else {
        let lock = grant(step, ticket, asked, &mut above, None)?;
        return Ok(Ok(Acquire::Granted(granted(step, &lock, false))));
    };
    if asked.ttl.is_some() {
        lock.deadline = deadline(step, asked.ttl);
        step.put(&lock.number.to_string(), &lock)?;
    }
    Ok(Ok(Acquire::Granted(granted(step, &lock, true))))
}

/// Builds the reply to a queued request, with the earliest deadline among the request and its blockers.
fn queued(step: &mut Step<'_>, ticket: Ticket, asked: &LockTicketRecord, in_the_way: &[Blocker]) -> Ruled<Acquire> {
    // Backends have no timers. When one of these deadlines passes, the waiter itself triggers a step to process it.
    let mut tick_at = asked.deadline;
    for blocker in in_the_way {
        if let Blocker::Holder(_, lock) = blocker {
            let session_due = step
                .get::<SessionRecord>(lock.session.as_str())?
                .map(|session| session.due);
            tick_at = [tick_at, lock.offer.or(lock.deadline), session_due]
                .into_iter()
                .flatten()
                .min();
        }
    }
    Ok(Acquire::Queued {
        ticket,
        tick_in: tick_at.map(|at| at.saturating_sub(step.now)),
    })
}

fn conflict(step: &Step<'_>, blocker: Blocker) -> Conflict {
    match blocker {
        Blocker::Holder(path, lock) => Conflict {
            path,
            agent: lock.agent,
            name: lock.name,
            waiting: false,
            intent: lock.intent,
            since: lock.since,
            deadline_at: lock.deadline.map(|at| step.state.clock.wall_at(at)),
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

fn granted(step: &Step<'_>, lock: &LockRecord, reacquired: bool) -> Grant {
    Grant {
        number: lock.number,
        token: lock.token,
        paths: lock.paths.clone(),
        mode: lock.mode,
        ticket: lock.ticket.clone(),
        deadline_at: lock.deadline.map(|at| step.state.clock.wall_at(at)),
        reacquired,
    }
}

/// Confirms the lock that a waiter was offered, or checks the waiter again.
pub(super) fn confirm(step: &mut Step<'_>, body: ConfirmLock) -> Ruled<Acquire> {
    let acting = step.acting()?;
    let ticket = body.ticket;
    let Some(waiter) = step
        .get::<LockTicketRecord>(ticket.as_str())?
        .filter(|w| w.session == acting.id)
    else {
        return Ok(Acquire::Lapsed { ticket });
    };
    if waiter.look == Some(Look::Free) {
        step.delete::<LockTicketRecord>(ticket.as_str())?;
        return Ok(Acquire::Free);
    }
    // Without an offer, check the waiter again, because a wake-up may have been lost or a cycle may have formed.
    let Some(id) = waiter.offered else {
        return recheck(step, ticket, &waiter);
    };
    step.delete::<LockTicketRecord>(ticket.as_str())?;
    let Some(mut lock) = step.get::<LockRecord>(&id.to_string())? else {
        return Ok(Acquire::Lapsed { ticket });
    };
    lock.offer = None;
    lock.deadline = deadline(step, waiter.ttl);
    lock.since = step.wall;
    step.put(&id.to_string(), &lock)?;
    Ok(Acquire::Granted(granted(step, &lock, false)))
}

/// Rechecks a waiter that has no offer. Its blockers may be gone, or may now be waiting for it.
fn recheck(step: &mut Step<'_>, ticket: Ticket, waiter: &LockTicketRecord) -> Ruled<Acquire> {
    let in_the_way = match try_lock(step, &ticket, waiter)? {
        Ok(answer) => {
            step.delete::<LockTicketRecord>(ticket.as_str())?;
            return Ok(answer);
        }
        Err(in_the_way) => in_the_way,
    };
    match deadlock::find_cycle(step, &ticket, waiter) {
        Ok(Some(cycle)) => {
            drop_ticket(step, ticket.as_str())?;
            Ok(Acquire::Deadlock { cycle })
        }
        // A request that has become too complex to search keeps waiting, since it was already accepted.
        Ok(None) | Err(Stop::Refused(_)) => queued(step, ticket, waiter, &in_the_way),
        Err(failed) => Err(failed),
    }
}

/// Refuses a call that's fenced by a lock that's no longer held.
pub(super) fn check_fence(step: &mut Step<'_>) -> Ruled<()> {
    let Some(id) = step.call.fence else { return Ok(()) };
    let lock = step.get::<LockRecord>(&id.to_string())?;
    // A step only processes a few due items, so an expired lock may still be stored.
    if let Some(lock) = lock.filter(|l| l.offer.is_none() && l.deadline.is_none_or(|at| at > step.now))
        && step.live_session(&lock.session)?.is_some()
    {
        return Ok(());
    }
    Err(Refusal::Stale {
        noun: Noun::Lock,
        id: id.to_string(),
        owner: None,
        current: None,
    }
    .into())
}

/// Finds a lock by its ID. If another session holds it, the request is refused as stale.
fn owned(step: &mut Step<'_>, acting: &Acting, id: Token) -> Ruled<LockRecord> {
    let stale = |owner: Option<String>| Refusal::Stale {
        noun: Noun::Lock,
        id: id.to_string(),
        owner,
        current: None,
    };
    let lock = step.get::<LockRecord>(&id.to_string())?.ok_or_else(|| stale(None))?;
    if lock.session != acting.id {
        return Err(stale(Some(lock.name)).into());
    }
    Ok(lock)
}

/// Finds an automatic lock by its ID, whoever holds it. Only the holding session may act on an explicit lock.
fn automatic(step: &mut Step<'_>, id: Token) -> Ruled<LockRecord> {
    let lock = step.get::<LockRecord>(&id.to_string())?.ok_or_else(|| Refusal::Stale {
        noun: Noun::Lock,
        id: id.to_string(),
        owner: None,
        current: None,
    })?;

    if lock.checkout.is_none() {
        return Err(Policy::NoSession.into());
    }
    Ok(lock)
}

pub(super) fn renew(step: &mut Step<'_>, body: RenewLock) -> Ruled<Grant> {
    let acting = step.acting()?;
    let mut lock = owned(step, &acting, body.number)?;
    lock.deadline = deadline(step, body.ttl);
    step.put(&body.number.to_string(), &lock)?;
    Ok(granted(step, &lock, false))
}

pub(super) fn release(step: &mut Step<'_>, body: ReleaseLock) -> Ruled<Released> {
    let lock = if step.call.actor == Actor::System {
        automatic(step, body.number)?
    } else {
        let acting = step.acting()?;
        owned(step, &acting, body.number)?
    };

    let paths = take_away(step, lock, |path| body.paths.is_empty() || body.paths.contains(path))?;
    Ok(Released { paths })
}

pub(super) fn withdraw(step: &mut Step<'_>, body: WithdrawLock) -> Ruled<Released> {
    let ticket = Ticket::of(&step.call.client, body.request);
    let mut paths = Vec::new();
    // Either request may have been granted a lock, or may still be in flight. One that's in flight is voided, so it
    // acquires nothing when it arrives.
    for request in body.confirm.into_iter().chain([body.request]) {
        if let Some(id) = lock_of(step, request)?
            && let Some(lock) = step
                .get::<LockRecord>(&id.to_string())?
                .filter(|lock| lock.ticket == ticket)
        {
            drop_lock(step, &id.to_string())?;
            paths = lock.paths;
        }
    }
    if let Some(waiter) = step.get::<LockTicketRecord>(ticket.as_str())? {
        step.delete::<LockTicketRecord>(ticket.as_str())?;
        match waiter.offered {
            Some(id) => {
                drop_lock(step, &id.to_string())?;
                paths = waiter.paths;
            }
            None => leave(step, &waiter),
        }
    }
    Ok(Released { paths })
}

/// Finds the lock that was granted in reply to an acquire or confirm request.
fn lock_of(step: &mut Step<'_>, request: RequestNo) -> Ruled<Option<Token>> {
    let Some(answer) = step.answer_or_void(request)? else {
        return Ok(None);
    };
    // Another verb's reply won't decode as this type, and doesn't name a lock.
    Ok(match decode::<Answer<Acquire>>(&answer, "replay slot") {
        // A lock that was merely reacquired belongs to an earlier request, so it's kept.
        Ok(Answer::Done {
            reply: Acquire::Granted(lock),
            ..
        }) if !lock.reacquired => Some(lock.number),
        _ => None,
    })
}

pub(super) fn revoke(step: &mut Step<'_>, body: RevokeLock) -> Ruled<Revoked> {
    let Actor::Human(person) = &step.call.actor else {
        return Err(Policy::RevokeHumansOnly.into());
    };
    let news = format!("human:{person} revoked the lock on {}: {}", body.path, body.reason);
    let grants = take_path(step, &body.path, step.state.token, &news)?;
    if grants.is_empty() {
        return Err(Refusal::NotFound {
            noun: Noun::Lock,
            id: body.path.to_string(),
        }
        .into());
    }
    audit::record(step, body.audit)?;
    Ok(Revoked { grants })
}

/// Expires a lock that's past its deadline, or an offer that wasn't confirmed in time.
pub(super) fn overdue(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(mut lock) = step.get::<LockRecord>(key)? else {
        return Ok(());
    };
    // After a backend switch, the waiter may still be reconnecting.
    if let Some(until) = step.prolonged(lock.offer) {
        lock.offer = Some(until);
        return step.put(key, &lock);
    }
    drop_lock(step, key)?;
    if lock.offer.is_none() {
        let more = if lock.paths.len() > 1 {
            format!(" and {} more", lock.paths.len() - 1)
        } else {
            String::new()
        };
        let first = lock.paths.first().map(LockPath::as_str).unwrap_or_default();
        notify(step, &lock.session, format!("the lock on {first}{more} has expired"))?;
    } else if let Some(mut waiter) = step.get::<LockTicketRecord>(lock.ticket.as_str())? {
        // The waiter didn't confirm in time, so it goes to the back of the queue.
        waiter.offered = None;
        waiter.seq = step.next_seq();
        step.put(lock.ticket.as_str(), &waiter)?;
    }
    Ok(())
}

/// Lists the index ranges of everything that may conflict with a path.
pub(crate) fn overlapping(path: &LockPath) -> Vec<Range> {
    overlap::Spot::of(path, true)
        .iter()
        .map(|spot| spot.range(&["path"]))
        .collect()
}

/// Lists index ranges that cover all the holders in [`overlapping`], but not the path's own queue.
pub(crate) fn overlapping_holders(path: &LockPath) -> Vec<Range> {
    let at = |path: &str| {
        let [alone, shared] = ["h", "hs"].map(|kind| Range::under(&["path", path, kind]));
        Range {
            from: alone.from,
            to: shared.to,
        }
    };
    let ranges = |spot: &overlap::Spot| match spot {
        overlap::Spot::At(path) => vec![at(path)],
        overlap::Spot::Below(dir) => vec![
            at(dir),
            Range {
                from: index::at_path(dir).to,
                ..spot.range(&["path"])
            },
        ],
    };
    overlap::Spot::of(path, true).iter().flat_map(ranges).collect()
}

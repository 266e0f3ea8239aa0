//! The rules for locks that have been granted: fencing, renewing, releasing, revoking and expiry.

use super::grant::{deadline_after, describe_grant};
use super::release::{leave_queue, notify_session, release_lock, remove_paths, revoke_from, revoke_path};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{RequestNo, Ticket, Token};
use crate::lock::{Acquire, Grant, LockPath, ReleaseLock, Released, RenewLock, RevokeLock, Revoked, WithdrawLock};
use crate::machine::audit;
use crate::machine::transaction::{SessionActor, Transaction, TransactionResult};
use crate::op::{Actor, Answer, decode};
use crate::principal::Principal;
use crate::record::{LockRecord, LockTicketRecord};

/// Refuses a call that's fenced by a lock that's no longer held.
pub(in crate::machine) fn check_fence(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    let Some(id) = txn.call.fence else { return Ok(()) };

    // A transaction only processes a few due items, so an expired lock may still be stored.
    if let Some(lock) = txn.get::<LockRecord>(&id.to_string())?
        && lock.offer.is_none()
        && lock.deadline.is_none_or(|at| at > txn.now)
        && txn.live_session(&lock.session)?.is_some()
    {
        return Ok(());
    }

    Err(stale_lock(id, None).into())
}

fn stale_lock(id: Token, owner: Option<String>) -> Refusal {
    Refusal::Stale {
        noun: Noun::Lock,
        id: id.to_string(),
        owner,
        current: None,
    }
}

/// Finds a lock by its ID. If another session holds it, the request is refused as stale.
fn require_own_lock(txn: &mut Transaction<'_>, actor: &SessionActor, id: Token) -> TransactionResult<LockRecord> {
    let lock = txn
        .get::<LockRecord>(&id.to_string())?
        .ok_or_else(|| stale_lock(id, None))?;

    if lock.session != actor.id {
        return Err(stale_lock(id, Some(lock.name)).into());
    }
    Ok(lock)
}

/// Finds an automatic lock by its ID, whoever holds it. Only the holding session may act on an explicit lock.
fn require_automatic_lock(txn: &mut Transaction<'_>, id: Token) -> TransactionResult<LockRecord> {
    let lock = txn
        .get::<LockRecord>(&id.to_string())?
        .ok_or_else(|| stale_lock(id, None))?;

    if lock.checkout.is_none() {
        return Err(Policy::NoSession.into());
    }
    Ok(lock)
}

pub(in crate::machine) fn renew(txn: &mut Transaction<'_>, request: RenewLock) -> TransactionResult<Grant> {
    let actor = txn.require_actor()?;
    let mut lock = require_own_lock(txn, &actor, request.number)?;
    lock.deadline = deadline_after(txn, request.ttl);
    txn.put(&request.number.to_string(), &lock)?;
    Ok(describe_grant(txn, &lock, false))
}

pub(in crate::machine) fn release(txn: &mut Transaction<'_>, request: ReleaseLock) -> TransactionResult<Released> {
    let lock = if txn.call.actor == Actor::System {
        require_automatic_lock(txn, request.number)?
    } else {
        let actor = txn.require_actor()?;
        require_own_lock(txn, &actor, request.number)?
    };

    let is_released = |path: &LockPath| request.paths.is_empty() || request.paths.contains(path);
    let paths = remove_paths(txn, lock, is_released)?;
    Ok(Released { paths })
}

pub(in crate::machine) fn withdraw(txn: &mut Transaction<'_>, request: WithdrawLock) -> TransactionResult<Released> {
    let ticket = Ticket::of(&txn.call.client, request.request);

    let mut paths = Vec::new();
    // Either request may have been granted a lock, or may still be in flight. One that's in flight is voided, so it
    // acquires nothing when it arrives.
    for number in request.confirm.into_iter().chain([request.request]) {
        if let Some(id) = find_granted_lock(txn, number)?
            && let Some(lock) = txn.get::<LockRecord>(&id.to_string())?
            && lock.ticket == ticket
        {
            release_lock(txn, &id.to_string())?;
            paths = lock.paths;
        }
    }

    if let Some(waiter) = txn.get::<LockTicketRecord>(ticket.as_str())? {
        txn.delete::<LockTicketRecord>(ticket.as_str())?;
        match waiter.offered {
            Some(id) => {
                release_lock(txn, &id.to_string())?;
                paths = waiter.paths;
            }
            None => leave_queue(txn, &waiter),
        }
    }
    Ok(Released { paths })
}

/// Finds the lock that was granted in reply to an acquire or confirm request.
fn find_granted_lock(txn: &mut Transaction<'_>, request: RequestNo) -> TransactionResult<Option<Token>> {
    let Some(answer) = txn.find_reply_or_void(request)? else {
        return Ok(None);
    };

    // Another verb's reply won't decode as this type, and doesn't name a lock.
    let Ok(Answer::Done { reply, .. }) = decode::<Answer<Acquire>>(&answer, "replay slot") else {
        return Ok(None);
    };
    match reply {
        // A lock that was merely reacquired belongs to an earlier request, so it's kept.
        Acquire::Granted(lock) if !lock.reacquired => Ok(Some(lock.number)),
        _ => Ok(None),
    }
}

pub(in crate::machine) fn revoke(txn: &mut Transaction<'_>, request: RevokeLock) -> TransactionResult<Revoked> {
    let Actor::Human(person) = &txn.call.actor else {
        return Err(Policy::RevokeHumansOnly.into());
    };

    let notice = format!(
        "{} revoked the lock on {}: {}",
        Principal::Person(person),
        request.path,
        request.reason
    );
    let grants = match request.number {
        None => revoke_path(txn, &request.path, txn.state.token, &notice)?,
        Some(number) => match txn.get::<LockRecord>(&number.to_string())? {
            Some(lock) if lock.paths.contains(&request.path) => vec![revoke_from(txn, lock, &request.path, &notice)?],
            _ => Vec::new(),
        },
    };
    if grants.is_empty() {
        return Err(Refusal::NotFound {
            noun: Noun::Lock,
            id: request.path.to_string(),
        }
        .into());
    }

    audit::append_entry(txn, request.audit)?;
    Ok(Revoked { grants })
}

/// Expires a lock that's past its deadline, or an offer that wasn't confirmed in time.
pub(in crate::machine) fn handle_due(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(mut lock) = txn.get::<LockRecord>(key)? else {
        return Ok(());
    };

    // After a backend switch, the waiter may still be reconnecting.
    if let Some(until) = txn.extend_offer(lock.offer) {
        lock.offer = Some(until);
        return txn.put(key, &lock);
    }

    release_lock(txn, key)?;
    if lock.offer.is_none() {
        let more = if lock.paths.len() > 1 {
            format!(" and {} more", lock.paths.len() - 1)
        } else {
            String::new()
        };
        let first = lock.paths.first().map(LockPath::as_str).unwrap_or_default();
        notify_session(txn, &lock.session, format!("the lock on {first}{more} has expired"))?;
    } else if let Some(mut waiter) = txn.get::<LockTicketRecord>(lock.ticket.as_str())? {
        // The waiter didn't confirm in time, so it goes to the back of the queue.
        waiter.offered = None;
        waiter.seq = txn.next_seq();
        txn.put(lock.ticket.as_str(), &waiter)?;
    }
    Ok(())
}

//! Releases locks and cancels waits, recording the paths that this frees. They're handed over at the end of the
//! transaction.

use crate::agent::SessionKind;
use crate::ids::{Id, Token};
use crate::limits;
use crate::lock::{LockMode, LockPath, RevokedGrant};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::machine::work::FreedPath;
use crate::owner::Lane;
use crate::record::{HandoverRecord, LockRecord, LockTicketRecord, SessionRecord};
use crate::table::{Range, index};

/// The maximum number of notices kept for a shell agent's next call.
const MAX_NOTICES: usize = 8;

/// Records the paths that a holder or waiter has given up.
pub(super) fn free_paths(txn: &mut Transaction<'_>, paths: &[LockPath]) {
    txn.work.freed_paths.extend(paths.iter().map(|path| FreedPath {
        path: path.clone(),
        from: Vec::new(),
    }));
}

/// Cancels a wait that has reached its deadline.
pub(in crate::machine) fn time_out_waiter(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    txn.wake(key);
    remove_waiter(txn, key)
}

/// Releases a lock. The transaction hands its paths over before it commits.
pub(in crate::machine) fn release_lock(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(lock) = txn.get::<LockRecord>(key)? else {
        return Ok(());
    };
    txn.delete::<LockRecord>(key)?;
    free_paths(txn, &lock.paths);
    Ok(())
}

/// Removes a waiter. The waiters behind it are let through by the end of the transaction.
pub(in crate::machine) fn remove_waiter(txn: &mut Transaction<'_>, key: &str) -> TransactionResult<()> {
    let Some(waiter) = txn.get::<LockTicketRecord>(key)? else {
        return Ok(());
    };
    txn.delete::<LockTicketRecord>(key)?;
    leave_queue(txn, &waiter);
    Ok(())
}

/// Releases a claim's locks and cancels its waits. The sessions below it keep their locks.
pub(in crate::machine) fn release_claim_locks(
    txn: &mut Transaction<'_>,
    session: &Id,
    task: &str,
    token: Token,
) -> TransactionResult<()> {
    // This runs whenever a claim ends, so skip the search if no files are locked.
    if txn.state.counts.locks + txn.state.counts.lock_waiters == 0 {
        return Ok(());
    }

    let Some(record) = txn.get::<SessionRecord>(session.as_str())? else {
        return Ok(());
    };
    let owner = record.owner(session.as_str()) + Lane::of_claim(task, token).as_str();
    release_owner_locks(txn, owner)
}

/// Releases up to a transaction's worth of an owner's locks and waits, leaving the rest to later ones.
pub(super) fn release_owner_locks(txn: &mut Transaction<'_>, owner: String) -> TransactionResult<()> {
    let waits = txn.scan(&index::owner_and_lanes("waits", &owner), limits::WORK_PER_STEP)?;
    for entry in &waits {
        time_out_waiter(txn, entry.key())?;
    }

    let held = txn.scan(&index::owner_and_lanes("held", &owner), limits::WORK_PER_STEP)?;
    for entry in &held {
        release_lock(txn, entry.key())?;
    }

    if waits.len().max(held.len()) == limits::WORK_PER_STEP {
        let key = txn.next_seq().to_string();
        let record = HandoverRecord {
            owner: Some(owner),
            ..HandoverRecord::default()
        };
        txn.put(&key, &record)?;
    }
    Ok(())
}

/// Removes some paths from a lock and returns them. Removing the last path releases the lock.
pub(super) fn remove_paths(
    txn: &mut Transaction<'_>,
    mut lock: LockRecord,
    is_removed: impl Fn(&LockPath) -> bool,
) -> TransactionResult<Vec<LockPath>> {
    let key = lock.number.to_string();
    let (removed, kept): (Vec<_>, Vec<_>) = lock.paths.into_iter().partition(is_removed);

    if kept.is_empty() {
        txn.delete::<LockRecord>(&key)?;
    } else {
        lock.paths = kept;
        txn.put(&key, &lock)?;
    }

    free_paths(txn, &removed);
    Ok(removed)
}

/// Removes a path from up to a transaction's worth of the locks on it, numbered up to `last`, leaving the rest for
/// later.
pub(super) fn revoke_path(
    txn: &mut Transaction<'_>,
    path: &LockPath,
    last: Token,
    notice: &str,
) -> TransactionResult<Vec<RevokedGrant>> {
    let mut revoked = Vec::new();
    for mode in [LockMode::Exclusive, LockMode::Shared] {
        let limit = limits::WORK_PER_STEP - revoked.len();
        for entry in txn.scan(&Range::under(&["path", path.as_str(), mode.holder_kind()]), limit)? {
            let Some(lock) = txn.get::<LockRecord>(entry.key())?.filter(|lock| lock.number <= last) else {
                continue;
            };
            revoked.push(revoke_from(txn, lock, path, notice)?);
        }
    }

    if revoked.len() == limits::WORK_PER_STEP {
        let key = txn.next_seq().to_string();
        let record = HandoverRecord {
            paths: vec![path.clone()],
            news: Some(notice.to_owned()),
            last: Some(last),
            ..HandoverRecord::default()
        };
        txn.put(&key, &record)?;
    }
    Ok(revoked)
}

/// Takes a path from one lock. An offer is withdrawn entirely, because its waiter can't handle a partial grant.
pub(super) fn revoke_from(
    txn: &mut Transaction<'_>,
    lock: LockRecord,
    path: &LockPath,
    notice: &str,
) -> TransactionResult<RevokedGrant> {
    let is_offer = lock.offer.is_some();
    if is_offer {
        txn.delete::<LockTicketRecord>(lock.ticket.as_str())?;
    } else {
        notify_session(txn, &lock.session, notice.to_owned())?;
    }
    // The holder is notified through its lock's ticket.
    txn.wake(lock.ticket.as_str());

    Ok(RevokedGrant {
        token: lock.token,
        agent: lock.agent.clone(),
        name: lock.name.clone(),
        paths: remove_paths(txn, lock, |held| is_offer || held == path)?,
    })
}

/// Saves a notice for a shell agent's next call. A process gets wake-ups instead.
pub(in crate::machine) fn notify_session(
    txn: &mut Transaction<'_>,
    session: &Id,
    notice: String,
) -> TransactionResult<()> {
    let Some(mut record) = txn.get::<SessionRecord>(session.as_str())? else {
        return Ok(());
    };
    if record.kind == SessionKind::Process || record.ended_at.is_some() {
        return Ok(());
    }

    let mut notices = record.news.take().unwrap_or_default();
    notices.push(notice);
    record.news = Some(notices.split_off(notices.len().saturating_sub(MAX_NOTICES)));
    txn.put(session.as_str(), &record)
}

/// Frees a removed waiter's paths for the waiters behind it.
pub(super) fn leave_queue(txn: &mut Transaction<'_>, waiter: &LockTicketRecord) {
    // A waiter with an offer has already left the queue, and releasing the offered lock frees the paths. A wait that
    // doesn't take a lock never held up any request.
    if waiter.offered.is_none() && waiter.look.is_none() {
        free_paths(txn, &waiter.paths);
    }
}

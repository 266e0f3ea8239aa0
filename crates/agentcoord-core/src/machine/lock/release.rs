//! Releases locks and cancels waits, recording the paths that this frees. They're handed over at the end of the step.

use crate::agent::SessionKind;
use crate::ids::{Id, Token};
use crate::limits;
use crate::lock::{LockMode, LockPath, RevokedGrant};
use crate::machine::step::{Ruled, Step};
use crate::machine::work::Freed;
use crate::owner::Lane;
use crate::record::{HandoverRecord, LockRecord, LockTicketRecord, SessionRecord};
use crate::table::{Range, index};

/// Records the paths that a holder or waiter has given up.
pub(super) fn free(step: &mut Step<'_>, paths: &[LockPath]) {
    step.work.freed.extend(paths.iter().map(|path| Freed {
        path: path.clone(),
        from: Vec::new(),
    }));
}

/// Cancels a wait that has reached its deadline.
pub(in crate::machine) fn give_up(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    step.wake(key);
    drop_ticket(step, key)
}

/// Releases a lock. The step hands its paths over before it commits.
pub(in crate::machine) fn drop_lock(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(lock) = step.get::<LockRecord>(key)? else {
        return Ok(());
    };
    step.delete::<LockRecord>(key)?;
    free(step, &lock.paths);
    Ok(())
}

/// Removes a waiter. The waiters behind it are let through by the end of the step.
pub(in crate::machine) fn drop_ticket(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(waiter) = step.get::<LockTicketRecord>(key)? else {
        return Ok(());
    };
    step.delete::<LockTicketRecord>(key)?;
    leave(step, &waiter);
    Ok(())
}

/// Releases a claim's locks and cancels its waits. The sessions below it keep their locks.
pub(in crate::machine) fn end_claim(step: &mut Step<'_>, session: &Id, task: &str, token: Token) -> Ruled<()> {
    // This runs whenever a claim ends, so skip the search if no files are locked.
    if step.state.counts.locks + step.state.counts.lock_waiters == 0 {
        return Ok(());
    }
    match step.get::<SessionRecord>(session.as_str())? {
        Some(record) => end_owner(
            step,
            record.owner(session.as_str()) + Lane::of_claim(task, token).as_str(),
        ),
        None => Ok(()),
    }
}

/// Releases up to a step's worth of an owner's locks and waits, leaving the rest to later steps.
pub(super) fn end_owner(step: &mut Step<'_>, owner: String) -> Ruled<()> {
    let waits = step.scan(&index::within("waits", &owner), limits::WORK_PER_STEP)?;
    for entry in &waits {
        give_up(step, entry.key())?;
    }
    let held = step.scan(&index::within("held", &owner), limits::WORK_PER_STEP)?;
    for entry in &held {
        drop_lock(step, entry.key())?;
    }
    if waits.len().max(held.len()) == limits::WORK_PER_STEP {
        let key = step.next_seq().to_string();
        step.put(
            &key,
            &HandoverRecord {
                owner: Some(owner),
                ..HandoverRecord::default()
            },
        )?;
    }
    Ok(())
}

/// Removes some paths from a lock and returns them. Removing the last path releases the lock.
pub(super) fn take_away(
    step: &mut Step<'_>,
    mut lock: LockRecord,
    is_taken: impl Fn(&LockPath) -> bool,
) -> Ruled<Vec<LockPath>> {
    let key = lock.number.to_string();
    let (taken, kept): (Vec<_>, Vec<_>) = lock.paths.into_iter().partition(is_taken);
    if kept.is_empty() {
        step.delete::<LockRecord>(&key)?;
    } else {
        lock.paths = kept;
        step.put(&key, &lock)?;
    }
    free(step, &taken);
    Ok(taken)
}

/// Removes a path from up to a step's worth of the locks on it, numbered up to `last`, leaving the rest to later steps.
/// An offer is withdrawn entirely, because its waiter can't handle a partial grant.
pub(super) fn take_path(step: &mut Step<'_>, path: &LockPath, last: Token, news: &str) -> Ruled<Vec<RevokedGrant>> {
    let mut revoked = Vec::new();
    for mode in [LockMode::Exclusive, LockMode::Shared] {
        let most = limits::WORK_PER_STEP - revoked.len();
        for entry in step.scan(&Range::under(&["path", path.as_str(), mode.holding()]), most)? {
            let Some(lock) = step.get::<LockRecord>(entry.key())?.filter(|lock| lock.number <= last) else {
                continue;
            };
            let is_offer = lock.offer.is_some();
            if is_offer {
                step.delete::<LockTicketRecord>(lock.ticket.as_str())?;
            } else {
                notify(step, &lock.session, news.to_owned())?;
            }
            // The holder is notified through its lock's ticket.
            step.wake(lock.ticket.as_str());
            let (token, agent, name) = (lock.token, lock.agent.clone(), lock.name.clone());
            let paths = take_away(step, lock, |held| is_offer || held == path)?;
            revoked.push(RevokedGrant {
                token,
                agent,
                name,
                paths,
            });
        }
    }
    if revoked.len() == limits::WORK_PER_STEP {
        let (paths, news) = (vec![path.clone()], Some(news.to_owned()));
        let key = step.next_seq().to_string();
        step.put(
            &key,
            &HandoverRecord {
                paths,
                news,
                last: Some(last),
                ..HandoverRecord::default()
            },
        )?;
    }
    Ok(revoked)
}

/// The maximum number of notices kept for a shell agent's next call.
const NEWS: usize = 8;

/// Saves a notice for a shell agent's next call. A process gets wake-ups instead.
pub(in crate::machine) fn notify(step: &mut Step<'_>, session: &Id, news: String) -> Ruled<()> {
    let Some(mut record) = step.get::<SessionRecord>(session.as_str())? else {
        return Ok(());
    };
    if record.kind == SessionKind::Process || record.ended_at.is_some() {
        return Ok(());
    }
    let mut all = record.news.take().unwrap_or_default();
    all.push(news);
    record.news = Some(all.split_off(all.len().saturating_sub(NEWS)));
    step.put(session.as_str(), &record)
}

/// Frees a removed waiter's paths for the waiters behind it.
pub(super) fn leave(step: &mut Step<'_>, waiter: &LockTicketRecord) {
    // A waiter with an offer has already left the queue, and releasing the offered lock frees the paths. A wait that
    // doesn't take a lock never held up any request.
    if waiter.offered.is_none() && waiter.look.is_none() {
        free(step, &waiter.paths);
    }
}

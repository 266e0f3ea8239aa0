//! Grants freed paths to their waiters, a bounded amount per step.
//!
//! When a holder or waiter goes away, its paths are recorded ([`Freed`]). After reaping, and again at the end of the
//! step, up to [`limits::WORK_PER_STEP`] of their waiters are checked. The rest are saved in a record that's due
//! immediately, so that any later step picks them up.

use crate::ids::Ticket;
use crate::limits;
use crate::lock::{LockPath, Look, ONLOOKING};
use crate::machine::lock::blockers::{Above, Blocker, CONFLICTS, blockers};
use crate::machine::lock::grant::grant;
use crate::machine::lock::overlap::{Spot, holders_and_waiters};
use crate::machine::lock::release::{end_owner, free, take_path};
use crate::machine::step::{Ruled, Step};
use crate::machine::work::Freed;
use crate::record::{HandoverRecord, LockTicketRecord};
use crate::table::{Entry, Range, index, pad};

const PATHS_PER_STEP: usize = 4 * limits::WORK_PER_STEP;

/// Continues the work that an earlier step left unfinished.
pub(in crate::machine) fn resume(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(record) = step.get::<HandoverRecord>(key)? else {
        return Ok(());
    };
    // Whatever is still left after this step gets a new record.
    step.delete::<HandoverRecord>(key)?;
    if let Some(owner) = record.owner {
        return end_owner(step, owner);
    }
    if let ([path], Some(news), Some(last)) = (&record.paths[..], &record.news, record.last) {
        return take_path(step, path, last, news).map(drop);
    }
    let mut from = record.from.unwrap_or_default().into_bytes();
    for path in record.paths {
        step.work.freed.push_back(Freed {
            path,
            from: std::mem::take(&mut from),
        });
    }
    Ok(())
}

/// Grants the freed paths to every waiter that's no longer blocked.
pub(in crate::machine) fn hand_over(step: &mut Step<'_>) -> Ruled<()> {
    if step.state.counts.lock_waiters == 0 {
        step.work.freed.clear();
    }
    let mut paths = PATHS_PER_STEP;
    while let Some(freed) = step.work.freed.pop_front() {
        let reached = if paths == 0 {
            Some(freed.from)
        } else {
            pass_on(step, &freed.path, freed.from)?
        };
        paths = paths.saturating_sub(1);
        if let Some(from) = reached {
            step.work.freed.push_front(Freed { path: freed.path, from });
            break;
        }
    }
    // Without this record, the remaining waiters would get nothing until they asked again.
    if let Some(first) = step.work.freed.front() {
        let from = String::from_utf8_lossy(&first.from).into_owned();
        let paths = step.work.freed.drain(..).map(|freed| freed.path).collect();
        let key = step.next_seq().to_string();
        step.put(
            &key,
            &HandoverRecord {
                paths,
                from: Some(from).filter(|from| !from.is_empty()),
                ..HandoverRecord::default()
            },
        )?;
    }
    Ok(())
}

/// The extra cost of an offer, whose writes cost as much as three checks.
const OFFER_COST: usize = 2;

/// Checks the waiters that a freed path may unblock. If the step runs out of budget, returns where it stopped.
fn pass_on(step: &mut Step<'_>, path: &LockPath, from: Vec<u8>) -> Ruled<Option<Vec<u8>>> {
    for spot in Spot::of(path, step.state.counts.subtrees > 0) {
        let mut range = spot.range(&["path"]);
        // An earlier step has checked the waiters here.
        if range.to <= from {
            continue;
        }
        if let Spot::At(path) = &spot {
            let reached = pass_to_first(step, path, &from)?;
            if reached.is_some() {
                return Ok(reached);
            }
            continue;
        }
        if range.from < from {
            range.from.clone_from(&from);
        }
        while let Some(entry) = step.scan(&range, 1)?.pop() {
            let path = entry.parts()[1].to_owned();
            let reached = pass_to_first(step, &path, &range.from)?;
            if reached.is_some() {
                return Ok(reached);
            }
            // A path without waiters costs a scan, too.
            step.work.checks_left = step.work.checks_left.saturating_sub(1);
            range.from = Range::under(&["path", &path]).to;
        }
    }
    Ok(None)
}

/// Checks the waiters that could be first in line for a path: those that don't take a lock, the oldest exclusive
/// waiter, and the shared waiters ahead of it.
fn pass_to_first(step: &mut Step<'_>, path: &str, from: &[u8]) -> Ruled<Option<Vec<u8>>> {
    let onlookers = Range::under(&["path", path, ONLOOKING]);
    let taking = onlookers.to.clone();
    let reached = pass_to_all(
        step,
        Range {
            from: onlookers.from.max(from.to_vec()),
            to: onlookers.to,
        },
    )?;
    if reached.is_some() {
        return Ok(reached);
    }
    // The oldest exclusive waiter blocks everyone behind it, so they don't need checking, however many there are.
    let first = step.scan(&Range::under(&["path", path, "w"]), 1)?.pop();
    let mut before = pad(crate::time::NEVER);
    if let Some(first) = first {
        if step.work.checks_left == 0 {
            // The requests that don't take a lock are done, so the next step starts after them.
            return Ok(Some(from.to_vec().max(taking)));
        }
        before = first.parts()[3].to_owned();
        pass_to(step, first.key(), true)?;
    }
    let start = Range::under(&["path", path, "ws"]).from;
    pass_to_all(
        step,
        Range {
            from: start.max(from.to_vec()),
            to: Entry::of(&["path", path, "ws", &before]).0,
        },
    )
}

/// Checks the waiters in a range, in order. If the step runs out of budget, returns where it stopped.
fn pass_to_all(step: &mut Step<'_>, mut range: Range) -> Ruled<Option<Vec<u8>>> {
    while range.from < range.to
        && let Some(entry) = step.scan(&range, 1)?.pop()
    {
        if step.work.checks_left == 0 {
            return Ok(Some(entry.0));
        }
        pass_to(step, entry.key(), true)?;
        range = range.after(&entry);
    }
    Ok(None)
}

/// Offers the lock to a waiter if nothing blocks it, or removes the waiter if its session has ended.
///
/// With `chase`, also checks the waits of the holders that block it. This waiter doesn't block those, because it's
/// waiting for their owners. Any waiter that's skipped here is found when it asks again.
fn pass_to(step: &mut Step<'_>, key: &str, chase: bool) -> Ruled<()> {
    step.work.checks_left = step.work.checks_left.saturating_sub(1);
    let Some(mut waiter) = step.get::<LockTicketRecord>(key)?.filter(LockTicketRecord::waits) else {
        return Ok(());
    };
    if step.live_session(&waiter.session)?.is_none() {
        step.delete::<LockTicketRecord>(key)?;
        // Other waiters may have been blocked by this one alone.
        free(step, &waiter.paths);
        return Ok(());
    }
    // If we aren't chasing holders, one blocker is enough to know that the waiter has to keep waiting.
    let most = if chase { CONFLICTS } else { 1 };
    let found = blockers(step, &waiter, holders_and_waiters(waiter.mode), most)?;
    for blocker in found.first.iter().filter(|_| chase) {
        if let Blocker::Holder(_, lock) = blocker {
            for entry in step.scan(&index::below("waits", &lock.owner), limits::WORK_PER_STEP)? {
                pass_to(step, entry.key(), false)?;
            }
        }
    }
    if !found.none {
        return Ok(());
    }
    step.wake(key);
    let until = step.state.clock.offer_until();
    // Keep the result for as long as an offer lasts. A caller that comes later checks again.
    if waiter.look.is_some() {
        waiter.look = Some(Look::Free);
        waiter.deadline = Some(until);
        return step.put(key, &waiter);
    }
    let mut above = Above::new(&waiter.owner);
    if above.same_lock(step, &waiter)?.is_some() || above.forbid(step, &waiter)? {
        // The owners have acquired locks through other requests in the meantime. The waiter gets its reply when it asks
        // again.
        return Ok(());
    }
    step.work.checks_left = step.work.checks_left.saturating_sub(OFFER_COST);
    let lock = grant(step, &Ticket::from(key.to_owned()), &waiter, &mut above, Some(until))?;
    waiter.offered = Some(lock.number);
    step.put(key, &waiter)
}

//! Ends sessions, and hands over what they held, a bounded amount per step.

use crate::agent::SessionKind;
use crate::engine::end_of;
use crate::limits;
use crate::machine::step::{Ruled, Step};
use crate::machine::{lock, task};
use crate::record::{PulseRecord, SessionRecord};
use crate::table::{Table, index};

/// Handles a session that's due: extends its deadline if there was a heartbeat, ends it if it has expired, or continues
/// cleaning it up.
pub(super) fn recheck(step: &mut Step<'_>, key: &str) -> Ruled<()> {
    let Some(session) = step.get::<SessionRecord>(key)? else {
        return Ok(());
    };
    if session.ended_at.is_some() {
        settle(step, key, session)?;
        return Ok(());
    }
    let beat = step.last_beat(key)?;
    if let Some(session) = session.clone().looked_at(beat, &step.state.clock) {
        return step.put(key, &session);
    }
    let reason = match session.kind {
        SessionKind::Process => "no heartbeat",
        SessionKind::Shell => "no call within its time to live",
    };
    close(step, key, session, reason).map(drop)
}

/// Ends a session, which invalidates everything that refers to it. Its holdings are handed over a bounded amount per
/// step.
pub(super) fn close(step: &mut Step<'_>, key: &str, session: SessionRecord, reason: &str) -> Ruled<u64> {
    let session = finish(step, key, session, reason)?;
    settle(step, key, session)
}

pub(super) fn finish(step: &mut Step<'_>, key: &str, mut session: SessionRecord, reason: &str) -> Ruled<SessionRecord> {
    session.ended_at = Some(step.wall);
    session.reason = Some(reason.to_owned());
    // This makes the session due immediately, so that any later step continues with its holdings.
    session.settling = Some(true);
    step.put(key, &session)?;
    if let Some(client) = &session.client {
        // Someone else may have ended the session. Its process must not carry on as if it still had its locks and
        // tasks.
        step.wake(end_of(key, client));
    }
    Ok(session)
}

/// Hands over up to a step's worth of an ended session's holdings.
pub(super) fn settle(step: &mut Step<'_>, key: &str, mut session: SessionRecord) -> Ruled<u64> {
    let holdings = step.scan(&index::owned_by(key), limits::WORK_PER_STEP)?;
    let all = holdings.len() < limits::WORK_PER_STEP;
    let why = session.reason.clone().unwrap_or_default();
    for entry in &holdings {
        let [_, _, table, holding] = entry.parts()[..] else {
            continue;
        };
        match Table::parse(table) {
            Some(Table::Lock) => lock::drop_lock(step, holding)?,
            Some(Table::LockTicket) => lock::drop_ticket(step, holding)?,
            Some(Table::Task) => task::crash(step, holding, &why, session.evicted == Some(true))?,
            Some(Table::TaskTicket) => task::drop_ticket(step, holding)?,
            _ => {}
        }
    }
    if all {
        // The record hasn't changed since it was read, because an ended session gets no notices and nothing else writes
        // to it.
        session.settling = None;
        step.put(key, &session)?;
        step.delete::<PulseRecord>(key)?;
    }
    Ok(holdings.len() as u64)
}

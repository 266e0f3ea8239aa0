//! Ends sessions, and hands over what they held, a bounded amount per step.

use crate::agent::{EXPIRY_REASON, FullPulseRecord, SessionKind};
use crate::engine::session_end_topic;
use crate::limits;
use crate::machine::step::{Step, StepResult};
use crate::machine::workers;
use crate::machine::{lock, succession, task};
use crate::principal::Principal;
use crate::record::SessionRecord;
use crate::table::{Table, index};

/// Handles a session that's due: extends its deadline if there was a heartbeat, ends it if it has expired, or continues
/// cleaning it up.
pub(super) fn handle_due(step: &mut Step<'_>, key: &str) -> StepResult<()> {
    let Some(session) = step.get::<SessionRecord>(key)? else {
        return Ok(());
    };
    if session.ended_at.is_some() {
        release_holdings(step, key, session)?;
        return Ok(());
    }

    let last_heartbeat = step.last_heartbeat(key)?;
    if let Some(session) = session.clone().check_heartbeat(last_heartbeat, &step.state.clock) {
        return step.put(key, &session);
    }

    let reason = match session.kind {
        SessionKind::Process => EXPIRY_REASON,
        SessionKind::Shell => "no call within its time to live",
    };
    end_session(step, key, session, reason).map(drop)
}

/// Ends a session, which invalidates everything that refers to it. Its holdings are handed over a bounded amount per
/// step.
pub(super) fn end_session(step: &mut Step<'_>, key: &str, session: SessionRecord, reason: &str) -> StepResult<u64> {
    let session = mark_ended(step, key, session, reason)?;
    release_holdings(step, key, session)
}

pub(super) fn mark_ended(
    step: &mut Step<'_>,
    key: &str,
    mut session: SessionRecord,
    reason: &str,
) -> StepResult<SessionRecord> {
    session.ended_at = Some(step.wall);
    session.reason = Some(reason.to_owned());
    // This makes the session due immediately, so that any later step continues with its holdings.
    session.settling = Some(true);
    step.put(key, &session)?;
    workers::open_vacancies(step, key, &session)?;

    if let Some(client) = &session.client {
        // Someone else may have ended the session. Its process must not carry on as if it still had its locks and
        // tasks.
        step.wake(session_end_topic(key, client));
    }

    let address = Principal::Agent(&session.name).to_string();
    if succession::is_vacant(step, &address)? {
        succession::wake_candidates(step, &address)?;
    }
    Ok(session)
}

/// Hands over up to a step's worth of an ended session's holdings.
pub(super) fn release_holdings(step: &mut Step<'_>, key: &str, mut session: SessionRecord) -> StepResult<u64> {
    let holdings = step.scan(&index::owned_by(key), limits::WORK_PER_STEP)?;
    let is_last_batch = holdings.len() < limits::WORK_PER_STEP;
    let reason = session.reason.clone().unwrap_or_default();

    for entry in &holdings {
        let [_, _, table, holding] = entry.parts()[..] else {
            continue;
        };
        match Table::parse(table) {
            Some(Table::Lock) => lock::release_lock(step, holding)?,
            Some(Table::LockTicket) => lock::remove_waiter(step, holding)?,
            Some(Table::Task) => task::handle_crash(step, holding, &reason, session.evicted == Some(true))?,
            Some(Table::TaskTicket) => task::remove_waiter(step, holding)?,
            _ => {}
        }
    }

    if is_last_batch {
        // The record hasn't changed since it was read, because an ended session gets no notices and nothing else writes
        // to it.
        session.settling = None;
        step.put(key, &session)?;
        step.delete::<FullPulseRecord>(key)?;
    }
    Ok(holdings.len() as u64)
}
